/**
 * Finds the credentials for a bucket that has no fixed keys, and renews them before they expire. The order is that of the AWS CLI: a web identity, the
 * profile, the role of the container, and the role of the instance. The first source that is configured counts. If it fails, the next one is not
 * tried, because that would be another identity with other rights.
 */

import { errorMessage, untilAborted } from '@quorate/base'
import {
  type FoundCredentials,
  indirectKey,
  keysInProfile,
  profileName,
  readProfile
} from '../../aws/local-credentials.ts'
import { containerCredentialsUrl, roleCredentials } from '../../aws/metadata.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'
import { checkKeys, firstOf } from './settings.ts'
import { webIdentityCredentials } from './web-identity.ts'

/** The metadata service of an instance has the next credentials at least so long before the last ones expire. */
const RENEW_BEFORE_MS = 5 * 60_000
/** The pause between two renewals if the credentials have expired by the clock of this machine, which may be wrong. */
const EXPIRED_PAUSE_MS = 10_000

export class RenewedCredentials implements Disposable {
  readonly #name: string
  readonly #options: TargetOptions
  readonly #closing = new AbortController()
  #current: FoundCredentials | undefined
  #renewAtMs = 0
  /** Whether S3 has said that the current ones have expired. */
  #isRefused = false
  /** Parallel requests share one renewal. */
  #renewal: Promise<FoundCredentials> | undefined

  /** @param name - of the target, for messages */
  constructor(name: string, options: TargetOptions) {
    this.#name = name
    this.#options = options
  }

  /** @throws {TargetError} */
  async get(signal: AbortSignal): Promise<FoundCredentials> {
    if (this.#current !== undefined && !this.#isRefused && Date.now() < this.#renewAtMs) return this.#current
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = undefined
    })
    return await untilAborted(this.#renewal, signal)
  }

  /** S3 has said that these credentials have expired. */
  expire(credentials: FoundCredentials): void {
    if (credentials === this.#current) this.#isRefused = true
  }

  [Symbol.dispose](): void {
    this.#closing.abort()
  }

  async #renew(): Promise<FoundCredentials> {
    try {
      this.#current = checkKeys(this.#name, await find(this.#options, this.#closing.signal))
      this.#isRefused = false
    } catch (error) {
      const reason = errorMessage(error)
      if (this.#current === undefined)
        throw new TargetError(
          error instanceof TargetError ? error.code : 'invalid',
          `${this.#name} needs credentials: ${reason}`
        )
      const message = `cannot renew the credentials for ${this.#name}: ${reason}`
      // The source has worked before, so the request is worth repeating.
      if (this.#isRefused || Date.now() >= (this.#current.expiresAtMs ?? 0))
        throw new TargetError('unavailable', message)
      this.#options.onRetry?.(`${message}. The current ones are still valid`)
    }
    const leftMs = (this.#current.expiresAtMs ?? Number.POSITIVE_INFINITY) - Date.now()
    this.#renewAtMs = Date.now() + (leftMs > 0 ? Math.max(leftMs - RENEW_BEFORE_MS, leftMs / 2) : EXPIRED_PAUSE_MS)
    return this.#current
  }
}

async function find(options: TargetOptions, signal: AbortSignal): Promise<FoundCredentials> {
  const { env = {} } = options
  if (firstOf(env.AWS_WEB_IDENTITY_TOKEN_FILE))
    return { ...(await webIdentityCredentials(options, signal)), origin: 'the role in AWS_ROLE_ARN' }

  const profile = await readProfile(env)
  const origin = `the profile ${profileName(env)}`
  const indirect = indirectKey(profile)
  if (indirect !== undefined)
    throw new Error(
      `${origin} has ${indirect}, which is not built in. Set the variables that "aws configure export-credentials --format env" prints`
    )
  const inProfile = keysInProfile(profile, origin)
  if (inProfile !== undefined) return inProfile
  if (profile.size === 0 && profileName(env) !== 'default')
    throw new Error(`${origin} is in no shared file of AWS that can be read`)

  const isContainer = containerCredentialsUrl(env) !== undefined
  try {
    return {
      ...(await roleCredentials({ env, signal })),
      origin: `the role of the ${isContainer ? 'container' : 'instance'}`
    }
  } catch (error) {
    if (isContainer) throw new TargetError('unavailable', errorMessage(error))
    throw new Error(
      `set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give this machine a role (${errorMessage(error)})`
    )
  }
}
