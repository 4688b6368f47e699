/** Reads the TLS certificate of an HTTP endpoint, and notices when it is renewed. Called by `http-listener.ts`. */

import { createSecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { errorMessage } from '@quorate/base'
import { readTextFile, withLineFeeds } from '@quorate/config'

const CHECK_INTERVAL_MS = 10_000

export interface Certificate {
  readonly certFile: string
  readonly keyFile: string
  readonly cert: Buffer
  readonly key: Buffer
}

/** OpenSSL reads neither UTF-16 nor lines that end with CR. */
const readPem = async (path: string): Promise<Buffer> => Buffer.from(withLineFeeds(await readTextFile(path)))

/** The errors of OpenSSL do not say which files they are about. */
export async function readCertificate(certFile: string, keyFile: string): Promise<Certificate> {
  const files = { cert: await readPem(certFile), key: await readPem(keyFile) }
  try {
    createSecureContext(files)
    return { certFile, keyFile, ...files }
  } catch (error) {
    throw new Error(
      `the certificate in ${certFile} and the key in ${keyFile} are not a valid pair in PEM (${errorMessage(error)})`,
      { cause: error }
    )
  }
}

/**
 * Reads the files of a certificate every ten seconds.
 *
 * @param onChange - called with each new certificate, or with the reason why it cannot be used
 * @returns a timer that the caller clears
 */
export function watchCertificate(
  current: Certificate,
  onChange: (found: Certificate | string) => void
): NodeJS.Timeout {
  let last: Certificate | string = current
  const check = async (): Promise<void> => {
    const found = await readCertificate(current.certFile, current.keyFile).catch(errorMessage)
    if (isDeepStrictEqual(found, last)) return
    last = found
    onChange(found)
  }
  return setInterval(() => void check(), CHECK_INTERVAL_MS)
}
