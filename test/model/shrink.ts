/** Makes a failing script shorter, by trying it without some of its steps and options. Each try takes seconds, so the large cuts come first. */

import type { Result, Runner } from './runner.ts'
import { formatScript, type Script } from './script.ts'

/** @returns the shortest result with the same verdict that was found until `endMs` */
export async function shrink(runner: Pick<Runner, 'run'>, failure: Result, endMs: number): Promise<Result> {
  let best = failure
  const { seed } = failure.script[0]!.args
  const tried = new Set([formatScript(best.script)])
  async function attempt(script: Script): Promise<boolean> {
    if (tried.has(formatScript(script)) || Date.now() > endMs) return false
    tried.add(formatScript(script))
    const result = await runner.run(script)
    if (result.verdict === failure.verdict) best = result
    return result.verdict === failure.verdict
  }
  const withoutOption = (key: string): Script =>
    best.script.map(({ name, args: { [key]: _, ...args } }) => ({ name, args }))
  const optionsOf = (script: Script): string[] =>
    [...new Set(script.flatMap(({ args }) => Object.keys(args)))].filter(
      (key) => !['item', 'from', 'other', 'seed'].includes(key)
    )

  await attempt([{ name: 'cluster', args: seed === undefined ? {} : { seed } }, ...best.script.slice(1)])
  for (const name of new Set(best.script.slice(1).map((step) => step.name)))
    await attempt(best.script.filter((step) => step.name !== name))
  for (let size = Math.ceil(best.script.length / 3); size >= 1; size = Math.floor(size / 2))
    for (let at = best.script.length - size; at >= 1; at = Math.min(at, best.script.length) - size)
      await attempt(best.script.toSpliced(at, size))
  // A client, a fixed list and a wrong clock each need their number of peers.
  const needsPeers = (): boolean => ['client', 'fixed', 'clock'].some((key) => key in best.script[0]!.args)
  for (const key of optionsOf(best.script)) if (key !== 'peers' || !needsPeers()) await attempt(withoutOption(key))
  for (let at = best.script.length - 1; at >= 1; at--) await attempt(best.script.toSpliced(at, 1))
  return best
}
