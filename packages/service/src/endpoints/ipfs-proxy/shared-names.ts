/**
 * With a Kubo daemon, the proxy offers the keys of Kubo and those of the cluster. A call that Kubo can answer goes to Kubo, also if the cluster has the same
 * label or is not ready: `self`, Kubo's own keys, `key gen` and `key import`. So a program that was written for Kubo is not affected by the cluster's names.
 */

import { json } from 'node:stream/consumers'
import { BadRequestError } from '@quorate/client/api'
import type { OwnName, OwnNames } from '../../ports.ts'
import type { Command, Commands, RawCall } from './commands.ts'
import type { KuboForwarder } from './forward.ts'
import { type KubosKey, keyOf, keyWriter } from './key-commands.ts'
import { accepted } from './kubo-commands.ts'
import { splitName } from './name-commands.ts'

/** After this time, Kubo answers alone. */
const CLUSTER_TIMEOUT_MS = 3_000

/** @returns undefined if Kubo answers the call */
export type ChooseCommand = (name: string, call: RawCall) => Promise<Commands[string] | undefined>

/** @param commands - those for the names of the cluster */
export function sharedNames(names: Pick<OwnNames, 'list'>, kubo: KuboForwarder, commands: Commands): ChooseCommand {
  async function clusterNames({ signal }: RawCall): Promise<readonly OwnName[]> {
    try {
      return await names.list({ signal: AbortSignal.any([signal, AbortSignal.timeout(CLUSTER_TIMEOUT_MS)]) })
    } catch {
      signal.throwIfAborted()
      return []
    }
  }

  async function forKeys(name: string, keys: readonly string[], call: RawCall): Promise<Commands[string] | undefined> {
    if (keys.length === 0 || keys.includes('self')) return undefined
    const own = await clusterNames(call)
    const known = keys.flatMap((key) => {
      const found = own.find(({ label, name, id }) => [label, name, id].includes(key))
      return found === undefined ? [] : [{ key, found }]
    })
    if (known.length === 0) return undefined
    const kubos = (await kubo.read('/api/v0/key/list?l=true', call.signal)) as { Keys: readonly KubosKey[] } | undefined
    // Kubo refuses to list its keys, so the label may be one of them.
    if (kubos === undefined) return undefined
    const ofCluster = known.filter(
      ({ key, found }) => !kubos.Keys.some(({ Name, Id }) => (key === found.label ? Name === key : Id === found.name))
    )
    if (ofCluster.length === 0) return undefined
    if (ofCluster.length === keys.length) return commands[name]
    throw new BadRequestError(
      `${JSON.stringify(ofCluster[0]!.key)} is a key of the cluster, and others are not. Remove them in separate commands`
    )
  }

  async function forList(call: RawCall): Promise<Command | undefined> {
    const own = await clusterNames(call)
    if (own.length === 0) return undefined
    let keys: readonly KubosKey[]
    try {
      keys = own.map(keyWriter(call.query))
    } catch {
      // Only Kubo knows this `ipns-base`.
      return undefined
    }
    return async ({ request, signal }) => {
      const { Keys } = (await json(await accepted(kubo, request, signal))) as { Keys: readonly KubosKey[] }
      return { Keys: [...Keys, ...keys.filter((key) => !Keys.some(({ Name }) => Name === key.Name))] }
    }
  }

  async function forResolve(call: RawCall): Promise<Commands[string] | undefined> {
    const [key = ''] = splitName(call.args[0] ?? '')
    if (key === '' || key.includes('.')) return undefined
    const own = await clusterNames(call)
    const isOwn = own.some(({ name, id, published }) => published !== undefined && (key === name || key === id))
    return isOwn ? await forKeys('name/resolve', [key], call) : undefined
  }

  return async (name, call) => {
    if (name === 'key/list' || name === 'key/ls') return await forList(call)
    if (name === 'key/rm') return await forKeys(name, call.args, call)
    if (name === 'key/rename') return await forKeys(name, call.args.slice(0, 1), call)
    if (name === 'name/publish') return await forKeys(name, [keyOf(call.query)], call)
    return name === 'name/resolve' ? await forResolve(call) : undefined
  }
}
