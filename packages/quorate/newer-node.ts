/** Asks the npm registry whether the Node.js that a release bundles has a newer version in the same major line. Called by `release.ts`. */

import { execFile } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'

export interface NodeCheck {
  /** Whether the registry has answered for every package. */
  readonly isComplete: boolean
  readonly warnings: readonly string[]
}

const byVersion = new Intl.Collator('en', { numeric: true }).compare

/** @returns undefined if the registry gives no list */
async function versionsOf(name: string, signal: AbortSignal): Promise<string[] | undefined> {
  // An empty cache, because npm answers from an outdated entry when the registry is down.
  const cache = await mkdtemp(join(tmpdir(), 'quorate-npm-cache-'))
  try {
    const args = ['view', name, 'versions', '--json', `--cache=${cache}`, '--fetch-retries=0', '--no-update-notifier']
    const asking = promisify(execFile)('npm', args)
    // npm handles SIGTERM itself, and may continue to wait for its request.
    using _kill = addAbortListener(signal, () => asking.child.kill('SIGKILL'))
    const versions = [JSON.parse((await asking).stdout)].flat().filter((version) => typeof version === 'string')
    return versions.length > 0 ? versions : undefined
  } catch {
    return undefined
  } finally {
    await rm(cache, { recursive: true, force: true })
  }
}

/**
 * @param names - the packages that contain the program. The package `node` only depends on them, and gets new versions later
 * @param signal - ends the wait for the registry
 */
export async function checkNode(bundled: string, names: readonly string[], signal: AbortSignal): Promise<NodeCheck> {
  const lists = await Promise.all(names.map((name) => versionsOf(name, signal)))
  const sameLine = new RegExp(`^${Number.parseInt(bundled, 10)}\\.\\d+\\.\\d+$`)
  const warnings = names.flatMap((name, at) => {
    const versions = lists[at]
    if (versions === undefined)
      return [`could not check for a Node.js newer than ${bundled}: the registry did not list the versions of ${name}`]
    const newest = versions
      .filter((version) => sameLine.test(version) && byVersion(version, bundled) > 0)
      .sort(byVersion)
      .at(-1)
    if (newest === undefined) return []
    return [
      `this release bundles Node.js ${bundled}, but ${name} has ${newest}, which may fix vulnerabilities. ` +
        `Update it with "npm install --save-dev --save-exact node@${newest}". The package "node" may get that version later than ${name}`
    ]
  })
  return { isComplete: !lists.includes(undefined), warnings }
}
