/**
 * Finds the credentials for a bucket when no fixed access keys are given, and renews them before they expire.
 *
 * The sources are checked in the same order as in the AWS CLI: a web identity, the profile, the container's role, and
 * the instance's role. The first source that is configured is used. If it fails, the next one is not tried, because
 * that would be a different identity with different permissions. The provider chain of the AWS SDK has another order
 * and does try the next source, so the source is chosen here.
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

/**
 * How long before their expiry credentials are renewed. The instance metadata service offers new credentials at least
 * this early.
 */
const RENEW_BEFORE_MS = 5 * 60_000
/**
 * Delay before the next renewal if the new credentials already appear expired. That can happen when this machine's
 * clock is wrong.
 */
const EXPIRED_PAUSE_MS = 10_000

export class RenewedCredentials implements Disposable {
  readonly #name: string
  readonly #options: TargetOptions
  readonly #closing = new AbortController()
  #current: FoundCredentials | undefined
  #renewAtMs = 0
  /** True if S3 has reported that the current credentials have expired. */
  #isRefused = false
  /** The renewal in progress, which concurrent requests share. */
  #renewal: Promise<FoundCredentials> | undefined

  /** @param name - the name of the backup target, for use in messages */
  constructor(name: string, options: TargetOptions) {
    this.#name = name
    this.#options = options
  }

  /**
   * Returns the current credentials, after renewing them if necessary.
   *
   * @throws {TargetError} if no usable credentials can be obtained
   */
  async get(signal: AbortSignal): Promise<FoundCredentials> {
    if (this.#current !== undefined && !this.#isRefused && Date.now() < this.#renewAtMs) return this.#current
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = undefined
    })
    return await untilAborted(this.#renewal, signal)
  }

  /** Records that S3 has rejected these credentials as expired, so that the next `get` renews them. */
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
      // This source of credentials has worked before, so report the failure as temporary. The request is then retried.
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
  if (firstOf(env.AWS_WEB_IDENTITY_TOKEN_FILE)) {
    const { webIdentityCredentials } = await import('./web-identity.ts')
    return { ...(await webIdentityCredentials(options, signal)), origin: 'the role in AWS_ROLE_ARN' }
  }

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
