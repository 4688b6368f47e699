/** A place from which `copy-pins.ts` takes pins: a Kubo daemon (`kubo.ts`), or a pinning service (`pinning-service.ts`). */

import type { AbortOptions } from '@quorate/base'
import type { PinOptions } from '@quorate/client/api'

export interface SourcePin extends Pick<PinOptions, 'name' | 'mode' | 'metadata' | 'origins'> {
  /** As the source has written it. It may be invalid. */
  readonly cid: string
}

export interface PinSource extends Disposable {
  /** For messages, such as "Kubo at /ip4/…". It contains no secret. */
  readonly title: string
  /** @param options.onGap - is told why the list is incomplete */
  pins(options: AbortOptions & { readonly onGap: (reason: string) => void }): AsyncIterable<SourcePin>
  /** The blocks of a pin as a CAR archive. Undefined if the cluster must fetch them from the IPFS network. */
  readonly archive: ((pin: SourcePin, options: AbortOptions) => AsyncIterable<Uint8Array>) | undefined
  /** The ID of the IPFS node that has the content. Undefined if it is unknown. */
  ipfsId?(options: AbortOptions): Promise<string | undefined>
  /** Called after a pin has failed. @throws if the other pins would fail too */
  checkAfter?(error: unknown, options: AbortOptions): Promise<void>
  /** What the plan must add, once the pins are listed. */
  notes(): readonly string[]
}

/** The migration cannot go on. The message says why. */
export class SourceError extends Error {
  override readonly name = 'SourceError'
}

/** Reads the URL of a source. @param secretAdvice - says where credentials belong. @throws {SourceError} */
export function parseSourceUrl(text: string, secretAdvice: string): URL {
  const url = URL.parse(text)
  // The text is not shown in these cases, because it may contain a secret.
  if (url === null ? text.includes('@') : url.username !== '' || url.password !== '' || url.search !== '')
    throw new SourceError(`cannot use a URL with a user, a password or a query. ${secretAdvice}`)
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw new SourceError(`cannot use ${JSON.stringify(text)}: it is not a URL that begins with https:// or http://`)
  return url
}
