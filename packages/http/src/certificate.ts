/** Reads the TLS certificate of an HTTP endpoint, and notices when it is renewed. Called by `http-listener.ts`. */

import { createSecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { errorMessage } from '@quorate/base'
import { InvalidTextError } from '@quorate/client/api'
import { readTextFile, withLineFeeds } from '@quorate/config'

const CHECK_INTERVAL_MS = 10_000

export interface Certificate {
  readonly certFile: string
  readonly keyFile: string
  readonly cert: Buffer
  readonly key: Buffer
}

/**
 * Reads a PEM file and converts it to UTF-8 with LF line endings. OpenSSL accepts neither UTF-16 nor lines that end
 * with CR.
 */
async function readPem(path: string): Promise<Buffer> {
  const text = await readTextFile(path).catch((cause: unknown) => {
    throw cause instanceof InvalidTextError ? new Error(`cannot read ${path}: ${cause.message}`, { cause }) : cause
  })
  return Buffer.from(withLineFeeds(text))
}

/**
 * Reads a certificate and its key, and checks that they form a valid pair. The error names both files, because
 * OpenSSL's own messages do not.
 */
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
 * Rereads the certificate and key files every ten seconds.
 *
 * @param onChange - called when the files have changed, with the new certificate or with a message that says why it is
 *   unusable
 * @returns an interval timer, which the calling code must clear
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
