/**
 * Gives an admin token to the system user that runs a server. `quorate-service admin-token` calls `askForToken`, and
 * the daemon runs `serveLocalTokens`.
 *
 * The user proves its identity by creating a file in the daemon's data folder. The command writes a request file with a
 * new public key. The daemon responds with a file that contains the token, encrypted for that key. This needs no port
 * that a proxy could expose, and a copy of the folder contains no secret. A Unix socket is not used, because it would
 * limit the length of the folder's path, and some programs fail to copy a folder that contains one.
 */

import { generateKeyPairSync, privateDecrypt, publicEncrypt, randomBytes } from 'node:crypto'
import { chmod, lstat, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, fallbackOn, type Logger, pause, untilBeat } from '@quorate/base'
import * as z from 'zod'

const LOOK_INTERVAL_MS = 1000
const ANSWER_INTERVAL_MS = 50
/**
 * How long the daemon waits for the cluster to commit the token. The command waits longer (`WAIT_MS`), so that it can
 * show the reason for a failure.
 */
const COMMIT_MS = 15_000
const WAIT_MS = 20_000
/** A request or response file that is older than this was left by an interrupted command, and is deleted. */
const STALE_MS = 60_000
const FILE_NAME = /^admin-token-[\da-f]{16}\.(request|answer)(\.tmp)?$/

const requestSchema = z.object({ name: z.string(), publicKey: z.string() })
type Answer = { readonly token: string } | { readonly error: string }

/**
 * Asks the daemon that runs in `folder` for a new admin token with the given name.
 *
 * @throws {Error} if the daemon refuses or does not respond
 */
export async function askForToken(folder: string, name: string): Promise<string> {
  const keys = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const base = join(folder, `admin-token-${randomBytes(8).toString('hex')}`)
  try {
    await put(`${base}.request`, { name, publicKey: keys.publicKey.export({ type: 'spki', format: 'pem' }) })
    const signal = AbortSignal.timeout(WAIT_MS)
    while (await pause(ANSWER_INTERVAL_MS, signal)) {
      const text = await readFile(`${base}.answer`, 'utf8').catch(fallbackOn('ENOENT'))
      if (text === undefined) continue
      const answer = JSON.parse(text) as Answer
      if ('error' in answer) throw new Error(answer.error)
      return privateDecrypt(keys.privateKey, Buffer.from(answer.token, 'base64')).toString()
    }
    throw new Error(`the peer has not answered in ${WAIT_MS / 1000} s. See its log`)
  } finally {
    for (const kind of ['request', 'answer']) await rm(`${base}.${kind}`, { force: true })
  }
}

/** Creates an admin token. `uid` is the ID of the system user who requested it. */
export type CreateToken = (name: string, uid: number, signal: AbortSignal) => Promise<string>

/** Answers the token requests that appear in the folder, until the returned object is disposed. */
export function serveLocalTokens(folder: string, create: CreateToken, logger: Pick<Logger, 'warn'>): AsyncDisposable {
  const stopping = new AbortController()
  const running = (async () => {
    while (await pause(untilBeat(LOOK_INTERVAL_MS), stopping.signal)) {
      const names = (await readdir(folder).catch(() => [])).filter((name) => FILE_NAME.test(name))
      const warn = (error: unknown): void => logger.warn(`cannot answer admin-token: ${errorMessage(error)}`)
      await Promise.all(names.map((name) => answer(join(folder, name), create, stopping.signal).catch(warn)))
    }
  })()
  return {
    async [Symbol.asyncDispose]() {
      stopping.abort(new Error('the peer is shutting down'))
      await running
    }
  }
}

async function answer(file: string, create: CreateToken, stopping: AbortSignal): Promise<void> {
  const found = await lstat(file).catch(fallbackOn('ENOENT'))
  if (found?.isFile() !== true) return
  if (Date.now() - found.mtimeMs > STALE_MS) return await rm(file, { force: true })
  if (!file.endsWith('.request')) return
  const grant = async (): Promise<Answer> => {
    // Check who owns the request file, because a whole group may be allowed to write to the folder, as with `fsGroup`
    // in Kubernetes.
    const own = process.getuid?.() ?? found.uid
    if (found.uid !== own && found.uid !== 0)
      throw new Error(`the peer runs as the user with the ID ${own}, and this command as ${found.uid}`)
    const { name, publicKey } = requestSchema.parse(JSON.parse(await readFile(file, 'utf8')))
    const token = await create(name, found.uid, AbortSignal.any([stopping, AbortSignal.timeout(COMMIT_MS)]))
    return { token: publicEncrypt(publicKey, Buffer.from(token)).toString('base64') }
  }
  const result = await grant().catch((error: unknown) => ({ error: errorMessage(error) }))
  await rm(file, { force: true })
  await put(file.replace(/request$/, 'answer'), result)
}

/**
 * Writes a file atomically, so that the other process never sees part of it. The file is readable by everyone, because
 * the other process may run as a different user and the file contains no secret.
 */
async function put(file: string, value: object): Promise<void> {
  await writeFile(`${file}.tmp`, JSON.stringify(value), { flag: 'wx' })
  await chmod(`${file}.tmp`, 0o644)
  await rename(`${file}.tmp`, file)
}
