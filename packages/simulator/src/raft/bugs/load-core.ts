/**
 * Loads the consensus core with bugs planted in it (`core-patches.ts`). Each set of bugs is a separate copy of the
 * core's modules in this process, so that sound and broken cores can run side by side.
 *
 * Node's module hooks do the work: a copy has addresses of its own, `packages/raft/src/core/@bug,bug/raft.ts`, where no
 * file exists. The hook reads the real file instead and patches its text. This works because the core imports nothing
 * from outside of its folder.
 */

import { readFileSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import * as soundCore from '../../../../raft/src/core/raft.ts'
import { CORE_PATCHES, type CoreBug, type Patch } from './core-patches.ts'
import type { Mutation } from './mutations.ts'

/** What `packages/raft/src/core/raft.ts` exports. */
export type CoreModule = typeof soundCore

/** The sources of the core. The published package contains them too, for its entry `sim`. */
const folder = new URL('../src/core/', import.meta.resolve('@quorate/raft')).href
// Node does not load TypeScript from an address below `node_modules`.
const prefix = `${folder.replaceAll('/node_modules/', '/')}@`
const loaded = new Map<string, CoreModule>()
const require = createRequire(import.meta.url)

/**
 * Loads the core with the given bugs, ignoring those outside of the core. Without any, returns the original core.
 *
 * @throws {Error} when the text that a patch replaces is not in its file exactly once
 */
export function loadCore(mutations: Iterable<Mutation>): CoreModule {
  const names = [...mutations]
    .filter((name) => name in CORE_PATCHES)
    .sort()
    .join()
  if (names === '') return soundCore
  if (loaded.size === 0) registerHooks({ resolve, load })
  return loaded.getOrInsertComputed(names, () => require(`${prefix}${names}/raft.ts`) as CoreModule)
}

const resolve: Parameters<typeof registerHooks>[0]['resolve'] = (specifier, context, next) => {
  if (specifier.startsWith(prefix)) return { url: specifier, shortCircuit: true }
  if (!context.parentURL?.startsWith(prefix)) return next(specifier, context)
  return { url: new URL(specifier, context.parentURL).href, shortCircuit: true }
}

const load: Parameters<typeof registerHooks>[0]['load'] = (url, context, next) => {
  if (!url.startsWith(prefix)) return next(url, context)
  const [names = '', file = ''] = url.slice(prefix.length).split('/')
  const patches = names.split(',').flatMap((name): readonly Patch[] => CORE_PATCHES[name as CoreBug])
  const source = patches
    .filter((patch) => patch.file === file)
    .reduce(applyPatch, readFileSync(new URL(file, folder), 'utf8'))
  return { format: 'module-typescript', source, shortCircuit: true }
}

function applyPatch(source: string, { file, text, replacement }: Patch): string {
  const found = source.split(text).length - 1
  if (found !== 1)
    throw new Error(`a patch of ${file} replaces a text that is there ${found} times, not once:\n${text}`)
  return source.replace(text, () => replacement)
}
