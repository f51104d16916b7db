/**
 * The rooms' messages, in a database that all replicas share. It rejects the writes of a room's former holder.
 * One SQLite file serves the replicas of one machine. Across machines, use a database server.
 */

import { DatabaseSync } from "node:sqlite";

const database = new DatabaseSync(process.env["DATABASE"] ?? "quorate-data/chat.db", { timeout: 5_000 });
database.exec(`
  CREATE TABLE IF NOT EXISTS rooms (room TEXT PRIMARY KEY, token INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS messages (room TEXT, number INTEGER, text TEXT NOT NULL, PRIMARY KEY (room, number))`);
const claim = database.prepare(`
  INSERT INTO rooms VALUES (:room, :token) ON CONFLICT (room) DO UPDATE SET token = :token WHERE rooms.token <= :token`);
const select = database.prepare("SELECT text FROM messages WHERE room = :room ORDER BY number");
const insert = database.prepare(`
  INSERT INTO messages SELECT room, :number, :text FROM rooms WHERE room = :room AND token = :token`);

/** Stores the token before it reads, so that no former holder can add a message afterwards. */
export function claimLog(room: string, token: number) {
  const check = ({ changes }: { changes: number | bigint }): void => {
    if (changes === 0) throw new Error(`the room ${room} has a newer holder`);
  };
  check(claim.run({ room, token }));
  console.log(`opened ${room} with token ${token}`);
  const texts = select.all({ room }).map(({ text }) => String(text));
  return {
    texts,
    append: (text: string): number => {
      check(insert.run({ room, token, number: texts.length, text }));
      return texts.push(text);
    },
  };
}
