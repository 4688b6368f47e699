/** The `deny` commands, which manage the list of denied content. `ipfs-cluster-ctl` has no equivalent. */

import { ApiError, type Denial, denialCodec, parseHashTimeout, parseHumanDuration } from '@quorate/client'
import type { Arguments } from '../arguments.ts'
import type { CommandEntry } from '../command.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { layoutSecond, printable } from '../layout.ts'
import { contentOf, noVersions, targetOperand as operands, readTreeTarget } from './takedown-targets.ts'

export const hashTimeoutOption = (fallback: string) =>
  ({
    type: 'string',
    describe: `How long the peer may read the content to compute its other CIDs. Default: ${fallback}`
  }) as const

export const hashTimeoutOf = (args: Arguments): number | undefined =>
  args.has('hash-timeout')
    ? args.parsed('hash-timeout', (text) => parseHashTimeout(text, parseHumanDuration))
    : undefined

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

const layoutAllowed = ({ cid, erased, variants }: Denial): string =>
  lineOf(cid, `allowed again${erased ? '. It was erased, and has to be added again' : ''}`, sameContent(variants))

export const commands: readonly CommandEntry[] = [
  {
    name: 'deny add',
    describe: 'Make all peers refuse a file or folder. This removes nothing',
    examples: ['deny add --reason notice-17 $CID', 'deny add --reason leaked /data/.env'],
    readsOwner: true,
    operands,
    options: {
      reason: { type: 'string', describe: 'Why, such as the number of the notice. Only admins see it' },
      'hash-timeout': hashTimeoutOption('45s')
    },
    run: async (args, context) => {
      const { client, signal, print } = context
      const target = readTreeTarget(args, context)
      const given = target === undefined ? [contentOf(args.operands[0])] : []
      const options = { signal, hashTimeoutMs: hashTimeoutOf(args), path: target?.label }
      if (args.text('reason').trim() === '') throw new CtlError('"deny add" needs --reason')
      const contents = (await target?.versions())?.map(({ cid }) => cid) ?? given
      if (contents.length === 0) throw noVersions(target!.path)
      let isIncomplete = false
      for (const content of contents) {
        const denial = await client.denials.add(content, args.text('reason'), options)
        await print(denialCodec, denial, layoutDenial)
        if (denial.variantsError !== undefined) await context.warn(uncovered(denial.variantsError))
        isIncomplete ||= denial.isIncomplete === true
      }
      if (isIncomplete) throw new QuietExit(exitCodes.incomplete)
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
    readsOwner: true,
    run: async (args, context) => {
      const { client, signal, print } = context
      const target = readTreeTarget(args, context)
      const contents = (await target?.denied()) ?? [contentOf(args.operands[0])]
      if (contents.length === 0)
        throw new CtlError(`nothing was denied by the path ${printable(target!.path)}`, { exitCode: exitCodes.refused })
      for (const [at, content] of contents.entries()) {
        const removed = await client.denials.remove(content, { signal }).catch((error: unknown) => {
          // It was a variant of an earlier one.
          if (at === 0 || !(error instanceof ApiError && error.code === 'denial-not-found')) throw error
        })
        if (removed !== undefined) await print(denialCodec, removed, layoutAllowed)
      }
    }
  }
]
