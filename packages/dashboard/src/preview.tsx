/**
 * Shows an image, audio, video or the beginning of a text, or links to a PDF.
 *
 * Users' content must never run in this page's origin, so it only ever becomes a text node or the source of a media
 * element, and there are no frames. A `blob:` URL has this origin when it is opened in a tab. It is therefore made only
 * with the fixed type of a PDF, which a browser hands to its isolated viewer, and never reads as HTML.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import { useRef, useState } from 'preact/hooks'
import { client, downloadUrlOf } from './api.ts'
import { type Content, fileNameOf } from './content-actions.tsx'
import { reporting } from './dialog.tsx'
import { shortName } from './format.ts'
import { Failure } from './parts.tsx'
import { useRead } from './use-read.ts'

const MAX_TEXT_BYTES = 256_000
/** A browser loads an image completely, whereas it reads audio and video in ranges. */
const MAX_IMAGE_BYTES = 50_000_000

const MAX_PDF_BYTES = 100_000_000

interface Shown {
  readonly kind: 'image' | 'audio' | 'video' | 'pdf' | 'text' | 'note'
  /** The URL of the media, or the text. */
  readonly value: string
}

const note = (value: string): Shown => ({ kind: 'note', value })
const NO_PREVIEW = note('There is no preview for this kind of file. Download it instead.')

async function readPreview(content: Content, signal: AbortSignal): Promise<Shown> {
  const { path, name, entry } = content
  if (entry.type === 'symlink') return note(`A symbolic link to ${entry.target}`)
  if (entry.type !== 'file') return NO_PREVIEW
  if (entry.size === 0) return note('The file is empty.')
  const url = await client.content.url(path, { inline: true, filename: fileNameOf(content), signal })
  const kind = (['image', 'audio', 'video'] as const).find((type) => url.mediaType.startsWith(`${type}/`))
  if (kind === 'image' && entry.size > MAX_IMAGE_BYTES) return note('The image is too large for a preview.')
  if (kind !== undefined) return { kind, value: downloadUrlOf(url) }

  const decoder = new TextDecoder()
  let text = ''
  for await (const chunk of client.content.read(path, { length: Math.min(entry.size, MAX_TEXT_BYTES), signal }))
    text += decoder.decode(chunk, { stream: true })
  if (text.trimStart().startsWith('%PDF-')) return await readPdf(content, signal)
  // Binary data has zero bytes, or many bytes that are invalid in UTF-8. A text in an older encoding has only a few.
  if (text.includes('\0') || text.split('\ufffd').length > 2 + text.length / 10) return NO_PREVIEW
  // Scripts of an SVG file do not run in an image, and a `data:` URL that is opened in a tab has no origin.
  if (/\.svg$/i.test(name) && entry.size <= MAX_TEXT_BYTES)
    return { kind: 'image', value: `data:image/svg+xml,${encodeURIComponent(text)}` }
  return { kind: 'text', value: text }
}

/** The URL is valid until the signal aborts. */
async function readPdf({ path, entry }: Content, signal: AbortSignal): Promise<Shown> {
  if (entry.size > MAX_PDF_BYTES) return note('The PDF is too large to be opened here. Download it instead.')
  const pieces = await Array.fromAsync(client.content.read(path, { length: entry.size, signal }))
  signal.throwIfAborted()
  const value = URL.createObjectURL(new Blob(pieces as BlobPart[], { type: 'application/pdf' }))
  signal.addEventListener('abort', () => URL.revokeObjectURL(value))
  return { kind: 'pdf', value }
}

/** The parent must remount this component when the content changes. */
export function Preview({ content }: { readonly content: Content }) {
  const [shown, setShown] = useState(note('Reading the file…'))
  const [error, setError] = useState('')
  const [attempt, setAttempt] = useState(0)
  /** Where playing continues after the URL has been renewed, in seconds. */
  const position = useRef<number | undefined>(undefined)
  useRead(
    reporting(setError, (signal) => readPreview(content, signal).then(setShown)),
    [attempt]
  )
  if (error !== '') return <Failure error={error} />
  const { kind, value } = shown
  const fail = (): void => setShown(note('The browser cannot show this file. Download it instead.'))
  const player = {
    src: value,
    controls: true,
    preload: 'metadata',
    'aria-label': `Preview of ${shortName(content.name)}`,
    onLoadedMetadata: ({ currentTarget }: { readonly currentTarget: HTMLMediaElement }) => {
      if (position.current !== undefined) currentTarget.currentTime = position.current
    },
    // The URL may expire while a long film is playing. Renew it, unless that has not helped at this position before.
    onError: ({ currentTarget: { currentTime } }: { readonly currentTarget: HTMLMediaElement }) => {
      if (currentTime === position.current || attempt >= 20) return fail()
      position.current = currentTime
      setShown(note('Reading the file…'))
      setAttempt(attempt + 1)
    }
  } as const
  return (
    <section class="preview" aria-label="Preview">
      {kind === 'image' && <img src={value} alt={`Preview of ${shortName(content.name)}`} onError={fail} />}
      {kind === 'pdf' && (
        <a class="button primary" href={value} target="_blank" rel="noopener">
          Open the PDF
        </a>
      )}
      {kind === 'audio' && <audio {...player} />}
      {kind === 'video' && <video {...player} />}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the text scrolls, which must work with the keyboard */}
      {kind === 'text' && <pre tabIndex={0}>{value}</pre>}
      {kind === 'note' && <p class="quiet name">{value}</p>}
      {kind === 'text' && content.entry.size > MAX_TEXT_BYTES && (
        <p class="quiet">
          These are the first {formatBytes(MAX_TEXT_BYTES)} of {formatBytes(content.entry.size)}.
        </p>
      )}
    </section>
  )
}
