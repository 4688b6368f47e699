/**
 * Implements Kubo's `routing/*` commands and `provide/once` for the embedded node. If the node is private, it announces
 * nothing and queries neither the DHT nor a delegated router.
 */

import { orUndefined } from '@quorate/base'
import { ApiError, BadRequestError, parsePeerId } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Names } from '@quorate/ports'
import { MAX_RECORD_BYTES } from '@quorate/rules'
import { type Commands, command } from './commands.ts'
import { networkOf, refuseOffline } from './network-commands.ts'
import { flag, integer, quoted, refused } from './options.ts'
import { cidArgument } from './reading.ts'
import { uploadedFile } from './uploaded-files.ts'

/** The numbers that go-libp2p uses for the types of query event. */
const PROVIDER = 4
const VALUE = 5

const verbose = refused('the steps of a lookup are not reported', flag(false))
const FIND_OPTIONS = { 'verbose|v': verbose, 'num-providers|n': integer(20) }
const PROVIDE_OPTIONS = { 'verbose|v': verbose, 'recursive|r': flag(false) }
const ONCE_OPTIONS = { 'recursive|r': flag(false) }
const PUT_OPTIONS = { 'allow-offline': flag(false) }

const event = (Type: number, fields: object) => ({ Extra: '', ID: '', Responses: null, Type, ...fields })

function nameIn(key: string): string {
  const id = orUndefined(() => parsePeerId(/^\/ipns\/([^/]+)$/.exec(key)?.[1] ?? ''))
  if (id === undefined) throw new BadRequestError(`invalid key ${quoted(key)}: it must be /ipns/ and the key of a name`)
  return id
}

export function routingCommands(names: Names, connector: IpfsConnector): Commands {
  return {
    'routing/findprovs': command({
      role: 'read',
      args: ['key...'],
      options: FIND_OPTIONS,
      async *run(call) {
        const { args, options, signal } = call
        refuseOffline(call)
        const count = options['num-providers']
        if (count < 1) throw new BadRequestError('number of providers must be greater than 0')
        // Like Kubo, look up only the first argument.
        const cid = cidArgument(args[0]!)
        for (const { id, addresses } of await networkOf(connector).findProviders(cid, count, { signal }))
          yield event(PROVIDER, { Responses: [{ Addrs: addresses, ID: id }] })
      }
    }),
    // The role `pin` is sufficient, because a caller with that role can already get content announced by pinning it.
    'routing/provide': command({
      role: 'pin',
      args: ['key...'],
      readsStdin: true,
      options: PROVIDE_OPTIONS,
      async run(call) {
        refuseOffline(call)
        for (const cid of call.args.map(cidArgument))
          await networkOf(connector).provide(cid, call.options.recursive, { signal: call.signal })
        return { json: (async function* (): AsyncGenerator<string> {})() }
      }
    }),
    'provide/once': command({
      role: 'pin',
      args: ['cid...'],
      readsStdin: true,
      options: ONCE_OPTIONS,
      async *run(call) {
        refuseOffline(call)
        for (const cid of new Set(call.args.map(cidArgument))) {
          await networkOf(connector).provide(cid, call.options.recursive, { signal: call.signal })
          yield { Queued: cid }
        }
      }
    }),
    'routing/get': command({
      role: 'read',
      args: ['key...'],
      async *run({ args, isOffline, signal }) {
        const { bytes } = await names.record(nameIn(args[0]!), { signal, isLocal: isOffline }).catch((cause) => {
          if (!(cause instanceof ApiError) || cause.code !== 'content-not-found') throw cause
          throw new ApiError(cause.code, `routing: not found: ${cause.message}`, { cause })
        })
        yield event(VALUE, { Extra: Buffer.from(bytes).toString('base64') })
      }
    }),
    'routing/put': command({
      role: 'admin',
      args: ['key'],
      file: 'value-file',
      options: PUT_OPTIONS,
      async *run(call) {
        const { args, options, signal } = call
        const name = nameIn(args[0]!)
        const record = await uploadedFile(call, 'value-file', MAX_RECORD_BYTES)
        const isPrivate = (await connector.embedded?.publicStatus?.({ signal })) === undefined
        if (!isPrivate) refuseOffline(call)
        else if (!options['allow-offline'])
          throw new BadRequestError(
            "can't put while offline: pass `--allow-offline` to override. The network is private, so only this peer gets the record"
          )
        await names.put(name, record, { signal })
        yield event(VALUE, { ID: name })
      }
    })
  }
}
