/**
 * Decides whether Kubo or the cluster handles a `key` or `name` command. If the IPFS node is Kubo, the proxy offers
 * both Kubo's keys and the cluster's keys.
 *
 * Kubo gets every request that it can answer: requests for `self` or another key of its own, `key gen` and
 * `key import`. This applies even if the cluster has a key with the same label, or is not ready. A program that was
 * written for Kubo is therefore not affected by the cluster's names.
 */

import { json } from 'node:stream/consumers'
import { orUndefined } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import type { OwnName, OwnNames } from '@quorate/ports'
import { type Commands, command, type Declared, type RawCall } from './commands.ts'
import type { KuboForwarder } from './forward.ts'
import { LIST_OPTIONS } from './key-commands.ts'
import { KEY, type KubosKey, kubosKey, SELF } from './key-lookup.ts'
import { accepted } from './kubo-commands.ts'
import { splitName } from './name-commands.ts'
import { readOptions } from './options.ts'

/** How long to wait for the list of the cluster's names. After this timeout, the request is forwarded to Kubo. */
const CLUSTER_TIMEOUT_MS = 3_000

/** Returns the proxy's own command for a request, or undefined if the request should be forwarded to Kubo. */
export type ChooseCommand = (name: string, call: RawCall) => Promise<Declared | undefined>

/** @param commands - the proxy's own `key` and `name` commands, which act on the cluster's names */
export function sharedNames(names: Pick<OwnNames, 'list'>, kubo: KuboForwarder, commands: Commands): ChooseCommand {
  async function clusterNames({ signal }: RawCall): Promise<readonly OwnName[]> {
    try {
      return await names.list({ signal: AbortSignal.any([signal, AbortSignal.timeout(CLUSTER_TIMEOUT_MS)]) })
    } catch {
      signal.throwIfAborted()
      return []
    }
  }

  async function forKeys(name: string, keys: readonly string[], call: RawCall): Promise<Declared | undefined> {
    if (keys.length === 0 || keys.includes(SELF)) return undefined
    const own = await clusterNames(call)
    const known = keys.flatMap((key) => {
      const found = own.find(({ label, name, id }) => [label, name, id].includes(key))
      return found === undefined ? [] : [{ key, found }]
    })
    if (known.length === 0) return undefined
    const kubos = (await kubo.read('/api/v0/key/list?l=true', call.signal)) as { Keys: readonly KubosKey[] } | undefined
    // Kubo's keys could not be listed. The label might be one of them, so forward the request to Kubo.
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

  async function forList(call: RawCall): Promise<Declared | undefined> {
    const own = await clusterNames(call)
    // Also forward the request if its options cannot be parsed here, because Kubo may support an `ipns-base` that the
    // proxy does not.
    if (own.length === 0 || orUndefined(() => readOptions(LIST_OPTIONS, call.query)) === undefined) return undefined
    return command({
      role: 'admin',
      options: LIST_OPTIONS,
      async run({ options, request, signal }) {
        const { Keys } = (await json(await accepted(kubo, request, signal))) as { Keys: readonly KubosKey[] }
        const further = own.filter(({ label }) => !Keys.some(({ Name }) => Name === label))
        return { Keys: [...Keys, ...further.map((name) => kubosKey(name, options))] }
      }
    })
  }

  async function forResolve(call: RawCall): Promise<Declared | undefined> {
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
    if (name === 'name/publish' || name === 'key/sign' || name === 'key/verify')
      return await forKeys(name, [orUndefined(() => readOptions(KEY, call.query).key) ?? SELF], call)
    return name === 'name/resolve' ? await forResolve(call) : undefined
  }
}
