/**
 * Options that several commands share: the options of a pin, and how long to wait for its copies.
 */

import { pauseOrThrow } from '@quorate/base'
import {
  type GlobalPinInfo,
  type Pin,
  type PinOptions,
  parseHumanDuration,
  parsePeerId,
  waitForStatus
} from '@quorate/client'
import { isPrivate } from '@quorate/client/api'
import type { Options } from 'yargs'
import { type Arguments, parseOption, readExpiry } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError, exitCodes } from './io.ts'
import { watchStuckCopies } from './stuck-copies.ts'
import { printPin, printStatus } from './views.ts'

export const expiryFlag: Record<string, Options> = {
  'expire-in': { type: 'string', describe: 'Unpin after this time, such as 30m, 72h or 7d' }
}

export const privacyFlags: Record<string, Options> = {
  public: { type: 'boolean', describe: 'Publish the content, even if the cluster holds it only privately' },
  private: { type: 'boolean', describe: 'Withhold the content from strangers' }
}

/** @throws {CtlError} if both options of {@link privacyFlags} are given */
export function readPrivacyFlags(args: Arguments): Pick<PinOptions, 'private'> {
  const [publishes, withholds] = [args.flag('public'), args.flag('private')]
  if (publishes && withholds) throw new CtlError('the options --public and --private exclude each other')
  return publishes || withholds ? { private: withholds } : {}
}

/** The options that `add` and `pin add` share. */
export const pinFlags: Record<string, Options> = {
  name: { alias: 'n', type: 'string', describe: 'Name of the pin' },
  'replication-min': {
    alias: 'rmin',
    type: 'string',
    describe: 'Minimum number of copies. -1: all peers; 0: the default of the peer'
  },
  'replication-max': {
    alias: 'rmax',
    type: 'string',
    describe: 'Maximum number of copies. -1: all peers; 0: the default of the peer'
  },
  'expire-in': { type: 'string', describe: 'Unpin after this time, such as 30m, 72h or 7d, or never' },
  metadata: { type: 'string', describe: 'Store key=value with the pin. Can be repeated' },
  protect: { type: 'boolean', describe: 'Let nobody remove the pin until `pin unprotect`' },
  ...privacyFlags,
  allocations: { alias: 'allocs', type: 'string', describe: 'IDs of preferred peers, separated by commas' }
}

export const waitFlags: Record<string, Options> = {
  'no-status': { alias: 'ns', type: 'boolean', describe: 'Print the pin instead of the status of its copies' },
  wait: { alias: 'w', type: 'boolean', describe: 'Wait until the peers have pinned or unpinned the content' },
  'wait-limit': {
    alias: 'wl',
    type: 'string',
    default: '0',
    describe: 'With --wait: the number of peers to wait for. 0: the minimum number of copies'
  },
  'wait-timeout': {
    alias: 'wt',
    type: 'string',
    default: '0s',
    describe: 'With --wait: stop waiting after this time. 0s: no limit'
  }
}

/**
 * Reads the options defined in {@link pinFlags}. An option that was not given has no key in the result.
 *
 * @throws {CtlError} if a value is invalid
 */
export function readPinFlags(args: Arguments): Partial<PinOptions> {
  const userAllocations = args
    .text('allocations')
    .split(',')
    .filter((id) => id.trim() !== '')
    .map((id) => parseOption('--allocations', id.trim(), parsePeerId))
  return {
    ...(args.has('name') && { name: args.text('name') }),
    ...(args.has('replication-min') && { replicationFactorMin: args.integer('replication-min') }),
    ...(args.has('replication-max') && { replicationFactorMax: args.integer('replication-max') }),
    ...(args.has('expire-in') && { expireAtMs: args.text('expire-in') === 'never' ? undefined : readExpiry(args) }),
    ...(args.has('metadata') && { metadata: Object.fromEntries(args.all('metadata').map(splitMetadata)) }),
    ...(userAllocations.length > 0 && { userAllocations }),
    ...(args.flag('protect') && { protected: true }),
    ...readPrivacyFlags(args)
  }
}

/**
 * Splits a value of `--metadata` into its key and its value.
 *
 * @throws {CtlError} if the text does not have the form `key=value`
 */
export function splitMetadata(text: string): [string, string] {
  const at = text.indexOf('=')
  if (at < 1) throw new CtlError(`option --metadata must be key=value, not ${JSON.stringify(text)}`)
  return [text.slice(0, at), text.slice(at + 1)]
}

/**
 * Returns `--wait-timeout` in milliseconds. 0 means no timeout.
 *
 * @throws {CtlError} if the value is invalid or out of range
 */
export function readWaitTimeout(args: Arguments): number {
  const ms = args.parsed('wait-timeout', parseHumanDuration)
  if (ms < 0 || ms > 2 ** 31 - 1)
    throw new CtlError(`option --wait-timeout must be from 0s to 596h, not ${args.text('wait-timeout')}`)
  return Math.ceil(ms)
}

/**
 * Checks the options that {@link finishChange} reads, so that an invalid value is refused before the pin is changed.
 *
 * @throws {CtlError} if a value is invalid
 */
export function checkWaitFlags(args: Arguments): void {
  if (!args.flag('wait')) return
  args.integer('wait-limit')
  readWaitTimeout(args)
}

/**
 * Waits until the copies of a pin have the status `target`. Unlike in `ipfs-cluster-ctl`, timeouts of a second or less
 * work too.
 *
 * @param limit - the number of peers that must reach the status. If it is 0 or less, all must
 * @param timeoutMs - the timeout, or 0 for none
 * @throws {CtlError} with exit code 62 after the timeout
 * @throws {WaitFailedError} if the status has become impossible to reach
 */
export async function waitForCopies(
  context: Context,
  cid: string,
  target: 'pinned' | 'unpinned',
  limit: number,
  timeoutMs: number
): Promise<GlobalPinInfo> {
  const timeout = timeoutMs > 0 ? AbortSignal.timeout(timeoutMs) : undefined
  const ended = new AbortController()
  const signal = AbortSignal.any([context.signal, ended.signal, ...(timeout === undefined ? [] : [timeout])])
  const options = { status: target, limit, signal }
  try {
    const waiting = waitForStatus(context.client, cid, options)
    // Fail early on a blocked port only if there is no timeout. A user who has set a timeout gets the full wait,
    // because the port may be opened in the meantime.
    const watching =
      target === 'pinned' ? [watchStuckCopies(context, cid, { ...options, mayFail: timeoutMs === 0 })] : []
    return await Promise.race([waiting, ...watching])
  } catch (error) {
    if (timeout?.aborted === true && !context.signal.aborted && error === timeout.reason) {
      throw new CtlError(
        `${cid} was not ${target} everywhere it should be within ${timeoutMs} ms: context deadline exceeded`,
        {
          doing: 'waiting for pin status',
          exitCode: exitCodes.timedOut,
          cause: error
        }
      )
    }
    throw error
  } finally {
    ended.abort()
  }
}

/**
 * Finishes a command that has changed a pin. Waits for the copies if `--wait` was given, and then prints the pin or the
 * status of its copies.
 */
export async function finishChange(
  args: Arguments,
  context: Context,
  pin: Pin,
  target: 'pinned' | 'unpinned'
): Promise<void> {
  if (pin.warning !== undefined) await context.warn(pin.warning)
  let info: GlobalPinInfo | undefined
  if (args.flag('wait')) {
    const limit = args.integer('wait-limit') || (target === 'pinned' ? pin.replicationFactorMin : 0)
    info = await waitForCopies(context, pin.cid, target, limit, readWaitTimeout(args))
  }
  if (args.flag('no-status')) await printPin(context, pin)
  else await printStatus(context, info ?? (await settledStatus(context, pin.cid)))
  if (args.flag('private')) requirePrivate(pin)
}

/** @throws {CtlError} if a pin for which `--private` was given is public, because somebody else needs it to be */
export function requirePrivate(pin: Pin): void {
  if (!isPrivate(pin))
    throw new CtlError(`strangers can still get ${pin.cid}, despite --private`, { exitCode: exitCodes.incomplete })
}

/** The maximum time that {@link settledStatus} waits. */
const settleMs = 1000
const settleIntervalMs = 100
const settling: ReadonlySet<string> = new Set(['pinning', 'pin_queued', 'unpinning', 'unpin_queued'])

/**
 * Waits up to a second for all copies to finish pinning or unpinning, and returns their status. Content from nearby
 * nodes is usually pinned by then.
 */
async function settledStatus(context: Context, cid: string): Promise<GlobalPinInfo> {
  const { client, signal } = context
  for (let elapsedMs = 0; ; elapsedMs += settleIntervalMs) {
    const info = await client.status(cid, { signal })
    const moving = Object.values(info.peerMap).some((copy) => settling.has(copy.status))
    if (!moving || elapsedMs >= settleMs) return info
    await pauseOrThrow(settleIntervalMs, signal)
  }
}
