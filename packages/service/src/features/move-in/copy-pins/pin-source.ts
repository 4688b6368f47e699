/**
 * Defines the source from which `copy-pins.ts` takes pins. It is either a Kubo daemon (`kubo.ts`) or a pinning service
 * (`pinning-service.ts`).
 */

import type { AbortOptions } from '@quorate/base'
import type { PinOptions } from '@quorate/client/api'

export interface SourcePin extends Pick<PinOptions, 'name' | 'mode' | 'metadata' | 'origins'> {
  /** The CID exactly as the source reported it. It may be invalid. */
  readonly cid: string
}

export interface PinSource extends Disposable {
  /** Describes the source in messages, such as "Kubo at /ip4/…". It contains no secret. */
  readonly title: string
  /** Lists all pins of the source. @param options.onGap - called with the reason if the list is incomplete */
  pins(options: AbortOptions & { readonly onGap: (reason: string) => void }): AsyncIterable<SourcePin>
  /**
   * Streams the blocks of a pin as a CAR archive. Undefined if the cluster must fetch the blocks from the IPFS network.
   */
  readonly archive: ((pin: SourcePin, options: AbortOptions) => AsyncIterable<Uint8Array>) | undefined
  /** Returns the ID of the IPFS node that has the content, or undefined if it is unknown. */
  ipfsId?(options: AbortOptions): Promise<string | undefined>
  /** Called after a pin has failed. @throws if the cause would make all other pins fail too */
  checkAfter?(error: unknown, options: AbortOptions): Promise<void>
  /** Describes what else would be lost with the source although all pins are copied, each with what to do about it. */
  leftBehind?(options: AbortOptions): Promise<readonly string[]>
  /** Returns why the source may keep its content from strangers, or undefined if it publishes it. */
  whyPrivate?(options: AbortOptions): Promise<string | undefined>
  /** Returns additional lines for the plan. Called after the pins have been listed. */
  notes(): readonly string[]
}

/** An error that prevents the migration from continuing. Its message is meant for the user. */
export class SourceError extends Error {
  override readonly name = 'SourceError'
}

/**
 * Parses the URL of a source.
 *
 * @param secretAdvice - tells the user where to put credentials instead of into the URL
 * @throws {SourceError} if it is not an HTTP or HTTPS URL, or if it contains credentials or a query
 */
export function parseSourceUrl(text: string, secretAdvice: string): URL {
  const url = URL.parse(/^[\w[][^/]*(?<!:)(?:\/|$)/.test(text) ? `https://${text}` : text)
  // The text is not shown in these cases, because it may contain a secret.
  if (url === null ? text.includes('@') : url.username !== '' || url.password !== '' || url.search !== '')
    throw new SourceError(`cannot use a URL with a user, a password or a query. ${secretAdvice}`)
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw new SourceError(`cannot use ${JSON.stringify(text)}: it is not a URL that begins with https:// or http://`)
  return url
}
