#!/usr/bin/env node
/**
 * The entry point of `quorate-ctl`. It enables Node's compile cache before it loads the other modules, so that later
 * runs can reuse the compiled code.
 */

process.getBuiltinModule('node:module').enableCompileCache()
const { runProcess } = await import('./process-io.ts')
await runProcess()
