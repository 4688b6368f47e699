/**
 * Turns each entry point of the built programs into a function that can run many times in this process. Each run has
 * its own modules and its own `process`, so singletons stay apart. The compiled code is shared.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { buildPrograms } from '../tools/build-programs.ts'
import { replaceLevel } from './level.ts'
import type { Loose } from './patch.ts'

const ENTRIES = [
  'quorate-service',
  'quorate-ctl',
  'worker',
  'edit-thread',
  'writer-thread',
  'backup-thread',
  'backup-process'
]

/** The globals that differ between threads. */
export interface Scope {
  readonly process: Loose
  readonly console: Console
  readonly BroadcastChannel: unknown
}

export interface Programs {
  /** The real `require` of the built programs. */
  readonly require: NodeJS.Require
  /** Returns the program that a file name stands for, whether it is a file of the build or of the checkout. */
  find(file: string): ((scope: Scope) => Promise<void>) | undefined
}

/** Leaves every import from outside the bundle to `process.getBuiltinModule`, which differs between threads. */
const fromProcess: Plugin = {
  name: 'from-process',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[^./]/ }, ({ path }) => ({ path, namespace: 'outside' }))
    onLoad({ filter: /.*/, namespace: 'outside' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(isBuiltin(path) ? path.replace('node:', '') : path)})`
    }))
  }
}

async function withImports(source: string): Promise<string> {
  const { outputFiles } = await build({
    ...{ entryPoints: [source], bundle: true, format: 'esm', target: 'node26', write: false, logLevel: 'error' },
    define: { 'import.meta': 'importMeta' },
    plugins: [fromProcess]
  })
  return outputFiles![0]!.text.replace(/^#!.*/, '')
}

/** Writes a program as a single module, unless that was done for this build. Node caches the compiled code of modules. */
async function bundle(dist: string, entry: string): Promise<string> {
  const [source, file] = [join(dist, `${entry}.js`), join(dist, '../simulated', `${entry}.cjs`)]
  if (existsSync(file) && statSync(file).mtimeMs > statSync(source).mtimeMs) return file
  const script = join(dist, `${entry.replace('quorate-', '')}.script.js`)
  const code = existsSync(script)
    ? `await ${readFileSync(script, 'utf8')}(process.getBuiltinModule, importMeta)`
    : await withImports(source)
  mkdirSync(join(dist, '../simulated'), { recursive: true })
  // Several test files may do this at the same time. The parentheses make V8 compile the function with its module.
  writeFileSync(
    `${file}.${process.pid}`,
    `'use strict';module.exports = (async function ({ process, console, BroadcastChannel }, importMeta) {${code}\n})`
  )
  renameSync(`${file}.${process.pid}`, file)
  return file
}

let loaded: Promise<Programs> | undefined

/** Uses the programs in `QUORATE_TEST_PROGRAMS`, or else builds them. */
export function loadPrograms(): Promise<Programs> {
  buildPrograms()
  loaded ??= load(process.env.QUORATE_TEST_PROGRAMS!)
  return loaded
}

async function load(dist: string): Promise<Programs> {
  const fromDist = createRequire(join(dist, 'worker.js'))
  replaceLevel(fromDist('classic-level/binding'))
  const files = new Map<string, string>()
  for (const entry of ENTRIES) files.set(entry, await bundle(dist, entry))
  return {
    require: fromDist,
    find(name) {
      const entry = ENTRIES.find((it) => new RegExp(`[/-]${it.replace('quorate-', '')}\\.m?js$`).test(name))
      if (entry === undefined) return undefined
      const program = fromDist(files.get(entry)!)
      return (scope) => program(scope, { url: pathToFileURL(join(dist, `${entry}.js`)).href })
    }
  }
}
