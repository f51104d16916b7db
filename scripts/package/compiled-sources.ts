/**
 * Opens source files in the TypeScript compiler, to read their types.
 */

import { join } from "node:path";
import {
  API,
  type Checker,
  type Program,
  SymbolFlags,
  type Symbol as TypeSymbol,
} from "typescript/unstable/sync";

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
    this.api = new API({
      cwd: root,
      fs: {
        readFile: (file) => (file === path ? settings : undefined),
        fileExists: (file) => (file === path ? true : undefined),
      },
    });
    const project = this.api.updateSnapshot({ openProjects: [path] }).getProject(path);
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
  return symbol === undefined || /node_modules|^bundled:/.test(symbol.declarations[0]?.path ?? "");
}
