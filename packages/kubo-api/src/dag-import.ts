/**
 * Implements Kubo's `dag/import` as an upload of CAR files to the cluster. The upload may contain only part of a DAG.
 * Used by `dag-commands.ts` and `kubo-commands.ts`.
 */

import { BadRequestError, defaultAddOptions, describeShortfall, type Shortfall } from '@quorate/client/api'
import { readUpload } from '@quorate/http'
import { type CommandParts, FOR_PINNERS, type ProxyCall } from './commands.ts'
import { FAST_PROVIDE, flag, noEffect, type Values } from './options.ts'

export const DAG_IMPORT = {
  ...FOR_PINNERS,
  file: 'path',
  options: {
    'pin-roots': flag(),
    'local-only': flag(false),
    stats: flag(false),
    'allow-big-block': flag(false),
    silent: noEffect,
    ...FAST_PROVIDE
  }
} as const

/**
 * Whether the roots are to be pinned. `--local-only` announces a part of a DAG, which cannot be pinned.
 *
 * @throws {BadRequestError} if the options contradict each other
 */
export function pinsRoots(given: Values<typeof DAG_IMPORT.options>): boolean {
  if (given['local-only'] && given['pin-roots'] === true)
    throw new BadRequestError('--local-only implies --pin-roots=false and cannot be combined with --pin-roots=true')
  return given['pin-roots'] ?? !given['local-only']
}

export async function* importDag(
  { peer }: CommandParts,
  { options: given, request, signal }: ProxyCall<Values<typeof DAG_IMPORT.options>>
): AsyncGenerator<object> {
  const noPin = !pinsRoots(given)
  const options = { ...defaultAddOptions, format: 'car' as const, noPin, needsNoRoot: true }
  const stats = { BlockCount: 0, BlockBytesCount: 0 }
  const onBlock = (bytes: number): void => {
    stats.BlockCount++
    stats.BlockBytesCount += bytes
  }
  // As in Kubo, the CAR files in one request may be parts of the same DAG. Each root is therefore reported only once,
  // after it has been pinned.
  const roots = new Set<string | undefined>()
  let shortfall: Shortfall | undefined
  for await (const output of peer.content.add(readUpload(request, signal), options, { signal, onBlock })) {
    roots.add(output.cid)
    shortfall = output.shortfall
  }
  if (!noPin) for (const cid of roots) yield { Root: { Cid: { '/': cid }, PinErrorMsg: pinErrorOf(cid, shortfall) } }
  if (given.stats) yield { Stats: stats }
}

/** Returns the text with which `ipfs` fails for a root, or `''` if the root is pinned with enough copies. */
function pinErrorOf(root: string | undefined, shortfall: Shortfall | undefined): string {
  if (shortfall?.minimum !== undefined) return describeShortfall(shortfall)
  // Tools that split a CAR file give the later parts an empty root, which lacks nothing.
  if (shortfall?.lacksBlocks !== true || root === 'bafkqaaa') return ''
  return `${shortfall.causes[0]}. The imported blocks are kept, so import the other parts`
}
