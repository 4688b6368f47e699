/** Lets a thread say when it has run the code that its next start will need. */

/**
 * Writes this thread's compiled code to the compile cache, if there is one. In the installed package, `import.meta`
 * comes from `packages/quorate/run-script.ts`, which keeps the cache of a peer's threads itself.
 */
export function saveCompiledCode(): void {
  const { saveCode = process.getBuiltinModule('node:module').flushCompileCache } = import.meta as {
    saveCode?: () => void
  }
  saveCode()
}
