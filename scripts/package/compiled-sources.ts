/**
 * Opens source files in the TypeScript compiler, to read their types.
 */

import { join } from "node:path";
import { createFileSystemLayer } from "typescript/fs";
import { API, type Checker, type Program, SymbolFlags, type Symbol as TypeSymbol } from "typescript/sync";

/** Some files and all that they import. Disposing of it stops the compiler's process. */
export class CompiledSources implements Disposable {
  readonly checker: Checker;
  private readonly root: string;
  private readonly api: API;
  private readonly program: Program;

  /** @param files relative to `root`, which has the tsconfig.json */
  constructor(root: string, files: readonly string[]) {
    const path = join(root, "tsconfig.members.json");
    const settings = JSON.stringify({ extends: "./tsconfig.json", include: [], files });
    this.root = root;
    this.api = new API({ cwd: root });
    const fileSystem = createFileSystemLayer([[path, settings]]);
    const project = this.api.createSnapshot({ openProjects: [path], fileSystem }).getConfiguredProject(path);
    if (project === undefined) throw new Error(`TypeScript did not read the sources in ${root}`);
    this.checker = project.checker;
    this.program = project.program;
  }

  /** The symbol that a file exports under a name, behind any re-exports. */
  exportOf(source: string, name: string): TypeSymbol | undefined {
    const { checker } = this;
    const file = this.program.getSourceFile(join(this.root, source));
    const module = file && checker.getSymbolAtLocation(file);
    const exported = module && checker.getMemberInModuleExports(module, name);
    return exported && exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  }

  [Symbol.dispose](): void {
    this.api.close();
  }
}

/** Whether a symbol is declared by TypeScript's library or by a dependency. */
export function isForeign(symbol: TypeSymbol | undefined): boolean {
  const path = symbol?.declarations[0]?.path;
  return path === undefined || /node_modules|^bundled:/.test(path);
}
