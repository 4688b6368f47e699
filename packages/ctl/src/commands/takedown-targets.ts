/** Finds the CIDs that the operand of `deny`, `erase`, `pin why` or `pin search --contains` stands for. */

import { posix } from 'node:path'
import {
  type FileVersion,
  parseCid,
  parseContentAddress,
  parseTreePath,
  readLinkId,
  treeLabelOf
} from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import { IN_TREE } from '../content/address.ts'
import { type Context, createContext } from '../context.ts'
import { CtlError, exitCodes } from '../io.ts'
import { layoutSecond, printable } from '../layout.ts'

export const targetOperand = { usage: '<CID|path|URL>', min: 1, max: 1 } as const

/**
 * Parses an operand that is a CID, a content path or a URL.
 *
 * @returns a CID, or a path that begins with a slash
 */
export const contentOf = (text = ''): string =>
  /[/.:]/.test(text) || readLinkId(text)
    ? parseOption('path', text, parseContentAddress)
    : parseOption('CID', text, parseCid)

/** Returns the clean path if the operand is a path in a tree. */
export function treePathOf(text = ''): string | undefined {
  if (!IN_TREE.test(text)) return undefined
  const path = posix.normalize(parseOption('path', text, parseTreePath)).replace(/\/$/, '')
  if (path === '') throw new CtlError(`${JSON.stringify(text)} is the whole tree. Name a file or folder in it`)
  return path
}

export const versionsAt = ({ client, signal }: Context, path: string): Promise<FileVersion[]> =>
  Array.fromAsync(client.files.versions(path, { signal }))

export const noVersions = (path: string): CtlError =>
  new CtlError(`neither the tree nor its removed files have any content at ${printable(path)}`, {
    exitCode: exitCodes.refused
  })

export const layoutVersion = ({ path, cid, removedAtMs, untilMs = 0, givesWay }: FileVersion): string =>
  printable(
    removedAtMs === undefined
      ? `${cid} is the current version of ${path}`
      : `${cid} was ${path} until ${layoutSecond(removedAtMs)}, and is kept until ${layoutSecond(untilMs)}${givesWay ? ' at most' : ''}`
  )

/** A path in a tree, as a takedown sees it. */
export interface TreeTarget {
  /** What the denials record as their path. */
  readonly label: string
  readonly path: string
  /** Lists the CIDs that were denied by this path. The tree may not have them any more. */
  denied(): Promise<string[]>
  versions(): Promise<FileVersion[]>
}

/**
 * Reads the operand of an admin's command for which `--owner` only chooses the tree.
 *
 * @returns undefined unless it is a path in a tree
 */
export function readTreeTarget(args: Arguments, context: Context): TreeTarget | undefined {
  const { client, io, signal } = context
  const [path, owner] = [treePathOf(args.operands[0]), args.text('owner')]
  if (path === undefined && owner !== '')
    throw new CtlError(`option --owner needs a path in that owner's tree, not ${JSON.stringify(args.operands[0])}`)
  if (path === undefined) return undefined
  const label = treeLabelOf(owner, path)
  return {
    label,
    path,
    async denied() {
      const all = await Array.fromAsync(client.denials.list({ eachCid: true, signal }))
      return all.flatMap((denial) => (denial.path === label ? denial.cid : []))
    },
    versions: async () => await versionsAt(owner === '' ? context : await createContext(args, io), path)
  }
}
