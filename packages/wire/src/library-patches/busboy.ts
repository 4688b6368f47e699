/**
 * Makes the multipart parser Busboy accept the forms that IPFS clients send. Only programs written against earlier
 * releases use this patch.
 */

import type { EventEmitter } from 'node:events'

interface PartsParser extends EventEmitter {
  readonly _hparser: { buffer: string; _parseHeader(): void }
}

/**
 * Patches a Busboy parser so that it accepts the multipart forms of IPFS clients.
 *
 * @param busboy - a newly created `@fastify/busboy` parser for a multipart form
 */
export function acceptIpfsForms(busboy: object): void {
  const { parser } = (busboy as { readonly _parser: { readonly parser: PartsParser } })._parser
  acceptAnyDisposition(parser)
  acceptLineBreaks(parser)
}

/**
 * Rewrites every `Content-Disposition` to `form-data`, because Busboy skips parts with any other value. The Java IPFS
 * client sends `file`, and Kubo accepts any value.
 */
function acceptAnyDisposition(parts: PartsParser): void {
  parts.prependListener('part', (part: EventEmitter) => {
    part.on('header', (headers: Record<string, string[]>) => {
      const [disposition = ''] = headers['content-disposition'] ?? []
      headers['content-disposition'] = [disposition.replace(/^[^;]*/, 'form-data')]
    })
  })
}

/**
 * Replaces stray line breaks in the headers of a part with spaces. Kubo's client sends each file's local path in the
 * header `Abspath`, including any line breaks in the name. Busboy would ignore all headers from that line on, so the
 * part would lose its name and its place in the directory.
 */
function acceptLineBreaks({ _hparser: headers }: PartsParser): void {
  const parse = headers._parseHeader
  headers._parseHeader = () => {
    headers.buffer = headers.buffer.replace(/\r(?!\n)|(?<!\r)\n/g, ' ')
    parse.call(headers)
  }
}
