/**
 * Plants the bug that `QUORATE_PLANTED_BUG` describes while `packages/quorate/build.ts` runs. `plant.ts` preloads this file into that process, where it
 * stands in for the package `esbuild`, and adds a plugin that patches one source file. With `QUORATE_COVERAGE`, it takes the sources with probes from that folder.
 */

import { existsSync, readFileSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import { join, relative } from 'node:path'
import { applyBug, type Patch } from './patches.ts'

const BUILD = new URL('../../../packages/quorate/build.ts', import.meta.url).href

interface PluginBuild {
  onLoad(options: { filter: RegExp }, load: (file: { path: string }) => object | undefined): void
}

registerHooks({
  resolve: (specifier, context, next) =>
    specifier === 'esbuild' && context.parentURL === BUILD
      ? { url: import.meta.url, shortCircuit: true }
      : next(specifier, context)
})

const { QUORATE_PLANTED_BUG: planted, QUORATE_COVERAGE: probed } = process.env
const bug = planted === undefined ? undefined : (JSON.parse(planted) as Patch)
let isPlanted = false
// `build.ts` makes two bundles, and the file may be in only one of them.
process.once('beforeExit', () => {
  if (bug !== undefined && !isPlanted) throw new Error(`${bug.file} is not a part of the programs`)
})

export function build(options: { readonly plugins: readonly object[] }): Promise<unknown> {
  const setup = ({ onLoad }: PluginBuild): void =>
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const file = relative(join(import.meta.dirname, '../../..'), path)
      if (file === bug?.file) {
        isPlanted = true
        return { contents: applyBug(readFileSync(path, 'utf8'), bug), loader: 'ts' }
      }
      if (probed === undefined || !existsSync(join(probed, file))) return undefined
      return { contents: readFileSync(join(probed, file)), loader: 'ts' }
    })
  const esbuild = createRequire(BUILD)(createRequire(new URL('.', BUILD)).resolve('esbuild'))
  return esbuild.build({ ...options, plugins: [{ name: 'planted-bug', setup }, ...options.plugins] })
}
