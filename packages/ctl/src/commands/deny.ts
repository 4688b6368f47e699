/** The `deny` commands, which manage the list of denied content. `ipfs-cluster-ctl` has no equivalent. */

import {
  type Denial,
  denialCodec,
  parseCid,
  parseContentAddress,
  parseHashTimeout,
  parseHumanDuration
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { CommandEntry } from '../command.ts'
import type { Context } from '../context.ts'
import { CtlError, errorMessage } from '../io.ts'
import { layoutSecond, printable } from '../layout.ts'

const operands = { usage: '<CID|path|URL>', min: 1, max: 1 }

/**
 * Parses an operand that is a CID, a content path or a URL.
 *
 * @returns a CID, or a path that begins with a slash
 */
export const contentOf = (text = ''): string =>
  /[/.:]/.test(text) ? parseOption('path', text, parseContentAddress) : parseOption('CID', text, parseCid)

/** Resolves a CID, path or URL to the CID that denying it would block. */
export const cidOf = ({ client, signal }: Context, text?: string): Promise<string> =>
  client.denials.resolve(contentOf(text), { signal })

export const hashTimeoutOption = (fallback: string) =>
  ({
    type: 'string',
    describe: `How long the peer may read the content to compute its other CIDs. Default: ${fallback}`
  }) as const

export const hashTimeoutOf = (args: Arguments): number | undefined =>
  args.has('hash-timeout')
    ? args.parsed('hash-timeout', (text) => parseHashTimeout(text, parseHumanDuration))
    : undefined

export const OLD_PEER = 'the peer runs a release before 0.13.0'

export const uncovered = (why: string): string =>
  printable(`the other CIDs of the same content could not be computed, and may still be served: ${why}`)

const sameContent = (variants: readonly string[] = []): string =>
  variants.length === 0 ? '' : `Same content: ${variants.join(', ')}`

const lineOf = (...parts: readonly string[]): string => printable(parts.filter((part) => part !== '').join(' | '))

function layoutDenial({ cid, path, reason, by, deniedAtMs, erased, variants }: Denial): string {
  const since = layoutSecond(deniedAtMs)
  const state = erased ? 'erased' : 'denied'
  return lineOf(
    cid,
    state,
    `Since: ${since}`,
    `By: ${by}`,
    sameContent(variants),
    path && `Path: ${path}`,
    `Reason: ${reason}`
  )
}

/**
 * Warns about members whose release is too old to refuse denied content. If that check fails, only a warning is
 * printed, because the denial has already been recorded.
 */
export async function warnOfOldMembers({ client, signal, warn }: Context): Promise<void> {
  try {
    for (const { name, id, build } of await client.denials.tooOld({ signal }))
      await warn(printable(`${name || id} runs ${build}, and serves denied content until it is upgraded`))
  } catch (error) {
    await warn(`cannot check whether all members run a release that refuses denied content: ${errorMessage(error)}`)
  }
}

export const commands: readonly CommandEntry[] = [
  {
    name: 'deny add',
    describe: 'Make all peers refuse a file or folder. This removes nothing',
    examples: ['deny add --reason notice-17 $CID'],
    operands,
    options: {
      reason: { type: 'string', describe: 'Why, such as the number of the notice. Only admins see it' },
      'hash-timeout': hashTimeoutOption('45s')
    },
    run: async (args, context) => {
      const { client, signal, print } = context
      const content = contentOf(args.operands[0])
      if (args.text('reason').trim() === '') throw new CtlError('"deny add" needs --reason')
      const denial = await client.denials.add(content, args.text('reason'), {
        signal,
        hashTimeoutMs: hashTimeoutOf(args)
      })
      await print(denialCodec, denial, layoutDenial)
      const why = denial.variants === undefined ? OLD_PEER : denial.variantsError
      if (why !== undefined) await context.warn(uncovered(why))
      await warnOfOldMembers(context)
    }
  },
  {
    name: 'deny ls',
    describe: 'List the denied and erased content',
    examples: ['deny ls'],
    run: (_args, { client, signal, printEach }) => printEach(denialCodec, client.denials.list({ signal }), layoutDenial)
  },
  {
    name: 'deny rm',
    describe: 'Allow denied content again',
    examples: ['deny rm $CID'],
    operands,
    run: async (args, { client, signal, print }) => {
      const removed = await client.denials.remove(contentOf(args.operands[0]), { signal })
      await print(denialCodec, removed, ({ cid, erased, variants }) =>
        lineOf(cid, `allowed again${erased ? '. It was erased, and has to be added again' : ''}`, sameContent(variants))
      )
    }
  }
]
