/** Turns the argument of `ls`, `cat`, `get` and `link` into a content path, and describes what is at that path. */

import { ApiError, type ContentListing, type ListOptions, parseContentAddress } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CtlError, errorMessage, exitCodes } from '../io.ts'

export const contentOperand = { usage: '<CID, path, URL or label>', min: 1, max: 1 } as const

/** The first word of an argument, if it has the form of a label and does not look like a CID. */
const LABEL = /^(?!Qm\w{44}(?:\/|$)|baf\w{20})([\w.-]{1,128})(\/.*)?$/s

/**
 * Returns the `/ipfs/` or `/ipns/` path for a CID, a path, a URL, or the label of one of the cluster's names. A path
 * may follow a CID or a label. A label such as `example.org` takes precedence over the domain name.
 */
export async function readAddress(text: string, { client, signal }: Context): Promise<string> {
  const parse = (address: string): string => parseOption('CID or path', address, parseContentAddress)
  const [, label, rest = ''] = LABEL.exec(text) ?? []
  if (label === undefined) return parse(text).replace(/^\/ipld\//, '/ipfs/')
  let path: string | undefined
  let fault = ''
  try {
    path = parse(text)
  } catch (error) {
    fault = errorMessage(error)
  }
  if (path?.startsWith('/ipfs/') && !label.includes('.')) return path
  const names = await client.names.list({ signal }).catch((error: unknown) => {
    if (error instanceof ApiError && error.code === 'route-not-found') return []
    throw error
  })
  const found = names.find((name) => [name.label, name.name, name.id].includes(label))
  if (found !== undefined) return parse(`/ipns/${found.name}${rest}`)
  if (path !== undefined) return path
  if (label.length > 40) throw new CtlError(fault, { doing: 'parsing CID or path' })
  throw new CtlError(
    `${JSON.stringify(label)} is neither a CID nor a label from "quorate-ctl name ls". ` +
      `If it is the name of a pin, this shows its CID: quorate-ctl pin search ${label}`
  )
}

/** Describes a path and lists one page of it. */
export async function list(path: string, options: ListOptions, { client, signal }: Context): Promise<ContentListing> {
  try {
    return await client.content.list(path, { ...options, signal })
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'route-not-found') throw error
    throw new CtlError('this command needs a peer of release 0.14.0 or later', { exitCode: exitCodes.refused })
  }
}
