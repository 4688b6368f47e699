/** The commands for the list of denied content. Not commands of `ipfs-cluster-ctl`. */

import { type Denial, denialCodec, formatContentPath, formatTime, parseCid, parseContentPath } from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { CommandEntry } from '../command-table.ts'
import type { Context } from '../context.ts'
import { CtlError, errorMessage } from '../io.ts'
import { printable } from '../layout.ts'

const operands = { usage: '<CID|path>', min: 1, max: 1 }

export function contentOf({ operands: [text = ''] }: Arguments): string {
  if (!text.includes('/')) return parseOption('CID', text, parseCid)
  const path = text.startsWith('/') ? text : `/ipfs/${text}`
  return formatContentPath(parseOption('path', path, parseContentPath))
}

function layoutDenial({ cid, path, reason, by, deniedAtMs, erased }: Denial): string {
  const since = formatTime(Math.floor(deniedAtMs / 1000) * 1000)
  const parts = [cid, erased ? 'erased' : 'denied', `Since: ${since}`, `By: ${by}`, path && `Path: ${path}`]
  return printable([...parts, `Reason: ${reason}`].filter((part) => part !== '').join(' | '))
}

/** The denial exists, even if the peer cannot list its members. */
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
    operands,
    options: { reason: { type: 'string', describe: 'Why, such as the number of the notice. Only admins see it' } },
    run: async (args, context) => {
      const { client, signal, print } = context
      const content = contentOf(args)
      if (args.text('reason').trim() === '') throw new CtlError('"deny add" needs --reason')
      await print(denialCodec, await client.denials.add(content, args.text('reason'), { signal }), layoutDenial)
      await warnOfOldMembers(context)
    }
  },
  {
    name: 'deny ls',
    describe: 'List the denied and erased content',
    run: (_args, { client, signal, printEach }) => printEach(denialCodec, client.denials.list({ signal }), layoutDenial)
  },
  {
    name: 'deny rm',
    describe: 'Allow denied content again',
    operands,
    run: async (args, { client, signal, print }) => {
      const removed = await client.denials.remove(contentOf(args), { signal })
      await print(denialCodec, removed, ({ cid, erased }) =>
        erased ? `${cid} | allowed again. It was erased, and has to be added again` : `${cid} | allowed again`
      )
    }
  }
]
