/**
 * Plants the bug that `QUORATE_PLANTED_BUG` describes while `packages/quorate/build.ts` runs. `plant.ts` preloads this file into that process, where it
 * stands in for the package `esbuild`, and adds a plugin that patches one source file.
 */

import { readFileSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'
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

export async function build(options: { readonly plugins: readonly object[] }): Promise<unknown> {
  const bug = JSON.parse(process.env.QUORATE_PLANTED_BUG!) as Patch
  const patched = fileURLToPath(new URL(`../../../${bug.file}`, import.meta.url))
  let isPlanted = false
  const setup = ({ onLoad }: PluginBuild): void =>
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      if (path !== patched) return undefined
      isPlanted = true
      return { contents: applyBug(readFileSync(path, 'utf8'), bug), loader: 'ts' }
    })
  const esbuild = createRequire(BUILD)(createRequire(new URL('.', BUILD)).resolve('esbuild'))
  const result = await esbuild.build({ ...options, plugins: [{ name: 'planted-bug', setup }, ...options.plugins] })
  if (!isPlanted) throw new Error(`${bug.file} is not a part of the programs`)
  return result
}
