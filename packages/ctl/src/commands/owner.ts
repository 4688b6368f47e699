/**
 * The `owner` commands. Owners are the cluster's tenants, each with their own tokens and limits. `ipfs-cluster-ctl` has
 * no equivalent.
 */

import { formatBytes, parseSize } from '@quorate/base/format-bytes'
import { type Owner, type OwnerChanges, ownerCodec } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import type { CommandEntry } from '../command.ts'
import { openToAll } from '../doctor/access.ts'
import { CtlError } from '../io.ts'

const operands = { usage: '<name>', min: 1, max: 1 }

const options = {
  quota: { type: 'string', describe: 'The most content, such as 10GB. Copies do not count. 0: no limit' },
  'max-pins': { type: 'string', describe: 'The most pins. 0: no limit' },
  'max-copies': { type: 'string', describe: 'The most copies of a pin. 0: no limit' }
} as const

function readQuota(text: string): number {
  const bytes = text === '0' ? 0 : parseSize(text)
  if (bytes !== undefined) return bytes
  throw new CtlError(`option --quota must be a size such as 10GB or 512MiB, or 0, not ${JSON.stringify(text)}`)
}

function readLimits(args: Arguments): OwnerChanges {
  const count = (name: string): number => {
    const value = args.integer(name)
    if (value >= 0 && args.text(name) !== '') return value
    throw new CtlError(`option --${name} must be a number, or 0 for no limit, not ${JSON.stringify(args.text(name))}`)
  }
  return {
    ...(args.has('quota') && { quotaBytes: readQuota(args.text('quota')) }),
    ...(args.has('max-pins') && { maxPins: count('max-pins') }),
    ...(args.has('max-copies') && { maxCopies: count('max-copies') })
  }
}

/** `bytes` includes the removed files that a retention period keeps, but not the default history. */
function layoutPast({ bytes, removedBytes = 0, softBytes = 0 }: Owner): string[] {
  const firmBytes = removedBytes - softBytes
  return [
    ...(firmBytes > 0
      ? [`present: ${formatBytes(bytes - firmBytes)}`, `removed files: ${formatBytes(firmBytes)}`]
      : []),
    ...(softBytes > 0 ? [`removed files that give way: ${formatBytes(softBytes)}`] : [])
  ]
}

function layoutOwner(owner: Owner): string {
  const { name, pins, maxPins, bytes, quotaBytes, maxCopies, recordBytes, leftoverBytes } = owner
  return [
    name,
    `pins: ${pins}${maxPins === 0 ? '' : ` of ${maxPins}`}`,
    `size: ${formatBytes(bytes)}${quotaBytes === 0 ? '' : ` of ${formatBytes(quotaBytes)}`}`,
    `copies: ${maxCopies === 0 ? 'no limit' : `at most ${maxCopies}`}`,
    ...layoutPast(owner),
    ...(recordBytes ? [`names and metadata: ${formatBytes(recordBytes)}`] : []),
    ...(leftoverBytes ? [`removed, not deleted yet: ${formatBytes(leftoverBytes)}`] : [])
  ].join(' | ')
}

export const commands: readonly CommandEntry[] = [
  {
    name: 'owner create',
    describe: 'Create an owner, whose tokens see and change only its own content',
    examples: ['owner create --quota 10GB alice'],
    operands,
    options,
    run: async (args, { client, signal, print, warn }) => {
      const limits = readLimits(args)
      await print(ownerCodec, await client.ownerCreate(args.operands[0]!, limits, { signal }), layoutOwner)
      // The owner has already been created, so ignore a failure of this request, which is only needed for a warning.
      const agent = await client.agent({ signal }).catch(() => undefined)
      for (const { message, advice } of openToAll(agent?.name ?? '', agent?.anonymousApis))
        await warn(`${message}. To close them, ${advice}. quorate-ctl doctor checks all peers`)
    }
  },
  {
    name: 'owner ls',
    describe: 'List the owners with their usage and limits. An owner sees itself',
    examples: ['owner ls'],
    run: async (_args, { client, signal, print, printEach }) => {
      const own = await client.ownOwner({ signal }).catch((error: { code?: string }) => {
        if (error.code !== 'owner-not-found') throw error
      })
      if (own === undefined) await printEach(ownerCodec, client.owners({ signal }), layoutOwner)
      else await print(ownerCodec, own, layoutOwner)
    }
  },
  {
    name: 'owner set',
    describe: 'Change the limits of an owner. This removes no content',
    examples: ['owner set --quota 50GB alice'],
    operands,
    options,
    run: async (args, { client, signal, print }) => {
      const changes = readLimits(args)
      if (Object.keys(changes).length === 0) throw new CtlError('"owner set" needs --quota, --max-pins or --max-copies')
      await print(ownerCodec, await client.ownerSet(args.operands[0]!, changes, { signal }), layoutOwner)
    }
  },
  {
    name: 'owner rm',
    describe: 'Remove an owner that has no content, and end its tokens',
    examples: ['owner rm alice'],
    operands,
    options: {
      'purge-trash': {
        type: 'boolean',
        describe: 'Also delete the content that its trash keeps, its removed files, and its uploads without a pin'
      }
    },
    run: async (args, { client, signal }) =>
      await client.ownerRemove(args.operands[0]!, { purgeTrash: args.flag('purge-trash'), signal })
  }
]
