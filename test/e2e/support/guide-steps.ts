/** Steps that several guides have in common. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { eventually, members } from './cluster-check.ts'
import { secret } from './daemon.ts'
import type { Bed, Host } from './hosts.ts'

export const joined = (count: number): string => `Successfully joined cluster by contacting ${count} nodes.\n`

/** Four hosts with the addresses of `docs/start/agents.md`, a `/var/lib` each, and one secret in `secret.txt` and in its variable. */
export function fourHosts(bed: Bed): Promise<[Host, Host, Host, Host]> {
  const shared = secret()
  async function host(name: string, number: number): Promise<Host> {
    const host = await bed.host(name, { lan: `10.0.0.${number}/24` })
    host.env.CLUSTER_SECRET = shared
    await writeFile(host.file('secret.txt'), `${shared}\n`)
    await host.ownFolder('/var/lib')
    return host
  }
  return Promise.all([host('one', 1), host('two', 2), host('three', 3), host('four', 4)])
}

/** Waits until `members` has exactly these nodes. @param expected - the status of each, by name */
export function untilMembers(host: Host, expected: Readonly<Record<string, string>>, options = ''): Promise<void> {
  return eventually(`${host.name} lists ${JSON.stringify(expected)}`, async () => {
    const rows = await members(host, options)
    assert.deepEqual(Object.fromEntries(rows.map(({ name, status }) => [name, status])), expected)
  })
}

/** The value of a key in the output of `quorate-ctl info`. */
export const infoValue = (info: string, key: string): string | undefined =>
  new RegExp(`^\t${key} = (.*)$`, 'm').exec(info)?.[1]

/** The values of these keys in `quorate-ctl info`. */
export async function infoOf(host: Host, ...keys: string[]): Promise<(string | undefined)[]> {
  const info = await host.run('quorate-ctl info')
  return keys.map((key) => infoValue(info, key))
}

/** The lines of the daemon's log that have this text. */
export const linesWith = (host: Host, text: string): string[] =>
  host.daemon.log.split('\n').filter((line) => line.includes(text))

/** Waits until `quorate-ctl info` shows one leader, the number of other servers, and the same end of the log on all. */
export function untilReplicated(servers: readonly Host[]): Promise<void> {
  return eventually('the servers have the same log', async () => {
    const infos = await Promise.all(servers.map((server) => server.run('quorate-ctl info')))
    for (const info of infos) assert.equal(infoValue(info, 'num_peers'), String(servers.length - 1))
    assert.equal(infos.filter((info) => infoValue(info, 'state') === 'Leader').length, 1)
    const ends = new Set(infos.map((info) => infoValue(info, 'last_log_index')))
    assert.match([...ends].join(' '), /^[1-9]\d*$/)
  })
}

/** The CIDs of `quorate-ctl pin ls`, sorted. */
export const pinsOf = async (host: Host): Promise<string[]> =>
  (await host.run('quorate-ctl pin ls')).match(/^\w+/gm)?.sort() ?? []
