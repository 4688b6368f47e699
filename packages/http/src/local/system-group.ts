/**
 * Looks up a group of the operating system, for `local-callers.ts`. It runs `getent`, so that groups from a directory
 * such as LDAP work too. The result does not depend on who asks, so callers cannot make the peer start many processes.
 */

import { execFile } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { orUndefined } from '@quorate/base'

/** How long a result is used, unless the machine's own lists of accounts change. */
const KEEP_MS = 10_000
const GETENT_TIMEOUT_MS = 5_000

export interface SystemGroup {
  readonly gid: number
  /** The accounts that the group lists, and those in `/etc/passwd` whose primary group it is. */
  readonly uids: ReadonlySet<number>
}

const known = new Map<string, { stamp: string; untilMs: number; group: Promise<SystemGroup | undefined> }>()

/** Returns undefined if there is no such group, or if it cannot be looked up. Never rejects. */
export function systemGroup(name: string): Promise<SystemGroup | undefined> {
  const stamp = ['/etc/group', '/etc/passwd'].map((file) => orUndefined(() => statSync(file).ctimeMs)).join()
  const last = known.get(name)
  if (last?.stamp === stamp && performance.now() < last.untilMs) return last.group
  const group = lookUp(name).catch(() => undefined)
  known.set(name, { stamp, untilMs: performance.now() + KEEP_MS, group })
  return group
}

async function lookUp(name: string): Promise<SystemGroup | undefined> {
  const [[, , gid, list = ''] = []] = name === '' ? [] : await getent('group', [name])
  if (gid === undefined) return undefined
  const names = list.split(',').filter((member) => member !== '')
  const listed = names.length === 0 ? [] : await getent('passwd', names)
  const primary = entriesOf(orUndefined(() => readFileSync('/etc/passwd', 'utf8')) ?? '').filter(
    ([, , , own]) => own === gid
  )
  const uids = [...listed, ...primary].flatMap(([, , uid = '']) => (/^\d+$/.test(uid) ? [Number(uid)] : []))
  return { gid: Number(gid), uids: new Set(uids) }
}

/** `getent` fails if one of the keys is unknown, but still prints the others. */
const getent = (database: string, keys: readonly string[]): Promise<string[][]> =>
  new Promise((resolve) =>
    execFile('getent', [database, ...keys], { timeout: GETENT_TIMEOUT_MS }, (_error, out) => resolve(entriesOf(out)))
  )

const entriesOf = (text: string): string[][] => text.match(/^[^#\n].*$/gm)?.map((line) => line.split(':')) ?? []
