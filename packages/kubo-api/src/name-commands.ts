/**
 * Implements `name/publish` and `name/resolve`. If the IPFS node is Kubo, these implementations handle only the
 * cluster's own names (see `shared-names.ts`).
 */

import { Deadline, errorMessage, fallbackOn } from '@quorate/base'
import { ApiError, BadRequestError, type ContentPath, formatContentPath } from '@quorate/client/api'
import { allowedName, checkRecordTimes, senderOf } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import { DeniedBlockError } from '@quorate/ipfs/dag'
import type { Names, OwnNames } from '@quorate/ports'
import { type Commands, command, FOR_PINNERS, FOR_READERS } from './commands.ts'
import { IPNS_BASE, KEY, keyNamed, SELF } from './key-lookup.ts'
import { duration, flag, integer, noEffect, quoted, refused, text } from './options.ts'
import { ipfsPath, withoutScheme } from './reading.ts'

/**
 * How long `name/publish` tries to verify that the published path exists. Without a timeout, the embedded node would
 * keep trying to fetch missing content until the caller gave up.
 */
const RESOLVE_TIMEOUT_MS = 20_000
/** Upper limit for `--dht-timeout`. No lookup takes this long, and timers cannot wait for more than 24 days. */
const LONGEST_TIMEOUT_MS = 86_400_000

const PUBLISH_OPTIONS = {
  ...IPNS_BASE,
  ...KEY,
  resolve: flag(true),
  'lifetime|t': duration(),
  ttl: duration(),
  sequence: refused('the cluster chooses a number above all earlier ones', text()),
  v1compat: refused('each record has both signatures', flag(true)),
  // These options make no difference, because the leader announces the record in the background, after the command has
  // returned.
  'allow-offline': noEffect,
  'allow-delegated': noEffect,
  'quieter|Q': noEffect
}

const RESOLVE_OPTIONS = {
  'recursive|r': flag(true),
  'nocache|n': flag(false),
  'dht-record-count|dhtrc': refused('the peer takes the newest record that it finds', integer(16)),
  'dht-timeout|dhtt': duration(0),
  'stream|s': noEffect
}

/** Splits `/ipns/<name>/a/b` into the name followed by the path segments. The `/ipns/` prefix is optional. */
export const splitName = (path: string): readonly string[] =>
  withoutScheme(path)
    .replace(/^\/ipns\//, '')
    .split('/')

export function nameCommands(names: Names, own: OwnNames, connector: IpfsConnector): Commands {
  return {
    'name/publish': command({
      ...FOR_PINNERS,
      forNames: true,
      args: ['ipfs-path'],
      readsStdin: true,
      options: PUBLISH_OPTIONS,
      async run(call) {
        const { args, options, request, signal } = call
        if (call.isOffline)
          throw new BadRequestError(
            '--offline is not supported: the leader announces every record, unless it is private'
          )
        const times = { ttlMs: options.ttl, lifetimeMs: options.lifetime }
        const sender = senderOf(request)
        const limit = checkRecordTimes(sender, times)
        const path = ipfsPath(args[0]!)
        const { id, label } = await keyNamed(own, await allowedName(own, sender, options.key, { signal }), call)
        if (options.resolve) await checkExists(connector, path, signal)
        // For a token that is restricted to certain names, publish by label. The permission belongs to the label, and
        // must end if the name is renamed in the meantime.
        const name = await own.publish(sender?.names ? label : id, path, { ...times, ...limit, signal })
        const warning = name.warning !== undefined && { Warning: name.warning }
        return { Name: options['ipns-base'](name.id), Value: name.published?.value, ...warning }
      }
    }),
    'name/resolve': command({
      ...FOR_READERS,
      args: ['name?'],
      options: RESOLVE_OPTIONS,
      async run({ args, options, isOffline, signal }) {
        const timeoutMs = options['dht-timeout']
        if (timeoutMs < 0) throw new BadRequestError('DHT timeout value must be >= 0')
        const given = args[0] || (await own.get(SELF, { signal }).catch(fallbackOn('name-not-found')))?.name
        if (given === undefined)
          throw new ApiError('content-not-found', 'could not resolve name: the cluster has no key "self" yet')
        const [name = '', ...below] = splitName(given)
        const late = `could not resolve name: ${quoted(name)} was not found in the dht-timeout of ${timeoutMs} ms`
        const limitMs = Math.min(Math.ceil(timeoutMs) || LONGEST_TIMEOUT_MS, LONGEST_TIMEOUT_MS)
        using deadline = new Deadline(limitMs, signal, () => new ApiError('ipfs-timeout', late))
        const how = { signal: deadline.signal, isFresh: options.nocache, isLocal: isOffline }
        try {
          const target: ContentPath = options.recursive
            ? { ...(await names.resolve(name, how)), namespace: 'ipfs' }
            : await names.target(name, how)
          return { Path: formatContentPath({ ...target, segments: [...target.segments, ...below] }) }
        } catch (cause) {
          deadline.signal.throwIfAborted()
          if (!(cause instanceof ApiError) || cause.code !== 'content-not-found') throw cause
          throw new ApiError(cause.code, `could not resolve name: ${cause.message}`, { cause })
        }
      }
    })
  }
}

async function checkExists(connector: IpfsConnector, path: string, outer: AbortSignal): Promise<void> {
  const timeout = AbortSignal.timeout(RESOLVE_TIMEOUT_MS)
  const signal = AbortSignal.any([outer, timeout])
  try {
    await connector.getBlock(await connector.resolve(path, { signal }), { signal })
  } catch (cause) {
    outer.throwIfAborted()
    if (cause instanceof DeniedBlockError) throw cause
    const reason = timeout.aborted ? `it was not found in ${RESOLVE_TIMEOUT_MS / 1000} seconds` : errorMessage(cause)
    throw new BadRequestError(`cannot resolve ${path}: ${reason}. --resolve=false publishes it anyway`, { cause })
  }
}
