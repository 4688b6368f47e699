/** The buttons that download a file or a folder, and that copy a public link to it. */

import { type ContentEntry, isShareId, stepsToPublicLinks } from '@quorate/client'
import { client, downloadUrlOf, gatewayLink } from './api.ts'
import { copyText, showError, showNotice } from './dialog.tsx'
import { shortName } from './format.ts'
import { isOperator, session } from './session.ts'

/** A file, a folder or anything else that the page can show. */
export interface Content {
  /** The path by which the content is read. */
  readonly path: string
  /** The name of the pin or of the entry. It may be empty. */
  readonly name: string
  readonly entry: ContentEntry
  /** The path in the user's current tree, if it is there. The top folder has the empty path. */
  readonly treePath?: string | undefined
}

/** Turns any name into a short file name. It keeps the end of a long name, because the extension is there. */
export const fileNameOf = ({ name, entry }: Content): string =>
  [...name.replace(/[\\/\p{C}]/gu, '_')]
    .slice(-60)
    .join('')
    .replace(/^\.{1,2}$/, '') || entry.cid.slice(-60)

/**
 * Hands a short-lived URL to the browser, which writes the content to disk as it arrives.
 *
 * @param entries - the names to take from a folder. The default is all of them
 */
export async function download(content: Content, entries?: readonly string[]): Promise<void> {
  const { type } = content.entry
  const format = type === 'file' ? 'file' : type === 'other' ? 'car' : 'zip'
  const filename = fileNameOf(content) + (format === 'file' ? '' : `.${format}`)
  const link = document.createElement('a')
  link.href = downloadUrlOf(await client.content.url(content.path, { format, filename, ...(entries && { entries }) }))
  // With this attribute the browser never navigates to the URL, even if the peer answers with an error.
  link.download = filename
  link.click()
}

/** Says what must be configured before links work without credentials. It is empty if they do. */
export function whyNoLinks(): string {
  const steps = stepsToPublicLinks(session.value ?? {})
  const who = isOperator() ? 'To share links,' : 'Ask an operator of the cluster to'
  return steps.length === 0 ? '' : `There is no public link yet. ${who} ${steps.join(', ')}, and restart the peer.`
}

/** @param cid - the CID of content, or the ID of a share */
export const publicLink = (cid: string, filename: string): string =>
  gatewayLink(isShareId(cid) ? 'share' : 'ipfs', cid) +
  (filename === '' ? '' : (isShareId(cid) ? '/' : '?filename=') + encodeURIComponent(filename))

export const copyPublicLink = (cid: string, filename = ''): void =>
  whyNoLinks() === '' ? void copyText(publicLink(cid, filename), 'Link') : showNotice(whyNoLinks(), true)

interface ButtonProps {
  readonly content: Content
  /** Set in a list, where each button must say which row it belongs to. */
  readonly isInRow?: boolean
}

export function DownloadButton({ content, isInRow = false }: ButtonProps) {
  const { type } = content.entry
  return (
    <button
      type="button"
      class={isInRow || type === 'directory' ? '' : 'primary'}
      aria-label={isInRow ? `Download ${shortName(content.name)}` : undefined}
      title={type === 'directory' ? 'Download the folder as one file' : undefined}
      onClick={() => void download(content).catch(showError)}
    >
      Download
    </button>
  )
}

/** The link has the entry's own CID, so that sharing one file does not reveal the folder that contains it. */
export const CopyLinkButton = ({ content, isInRow = false }: ButtonProps) => (
  <button
    type="button"
    class="copy-link"
    aria-label={isInRow ? `Copy link to ${shortName(content.name)}` : undefined}
    onClick={() => copyPublicLink(content.entry.cid, content.entry.type === 'file' ? fileNameOf(content) : '')}
  >
    Copy link
  </button>
)
