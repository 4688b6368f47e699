/**
 * Decides whether a caller without credentials is a *local admin*: root, the user of this process or a member of
 * `cluster.admin_group`, calling directly from this machine (decision 0110). Each `HttpListener` has one instance.
 *
 * Where the system does not tell who owns a socket, a caller proves that it is the peer's user with a token from a file
 * in that user's home folder.
 */

import { randomBytes } from 'node:crypto'
import { mkdir, rm, stat, writeFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { userInfo } from 'node:os'
import { dirname } from 'node:path'
import { errorMessage, orUndefined } from '@quorate/base'
import { tokenFileOf } from '@quorate/base/token-file'
import { mayBeForwarded } from '../forwarded.ts'
import { canTellOwners, isWithinMachine, ownerOf } from './socket-owner.ts'
import { systemGroup } from './system-group.ts'

/** `true` for a local admin. Otherwise a text that says why the caller is none, and what it can do. */
export type Verdict = true | string

const USE_TOKEN =
  'an access token. On the machine of a server, its user creates one with `quorate-service admin-token`, and an admin with `quorate-ctl token create`'
const FORWARDED = `a request that comes through a proxy, or from an address in trusted_proxies, needs ${USE_TOKEN}`
const REMOTE = `a caller on another machine, or outside of the peer's container, needs ${USE_TOKEN}`

export class LocalCallers {
  readonly #group: string
  readonly #verdicts = new WeakMap<Socket, Verdict | Promise<Verdict>>()
  readonly #tokenFiles: string[] = []
  /** The content of the token files. Undefined if there are none. */
  token: string | undefined

  /** @param group - the name of the group whose members are admins, or an empty string for none */
  constructor(group: string) {
    this.#group = group
  }

  /**
   * Judges the caller of a request. Only the first request of an admin's connection waits for a look-up. A refusal is
   * not remembered, so that a browser with an open connection is admitted as soon as its user has joined the group.
   *
   * @param socketFile - the Unix socket through which the request came
   */
  judge(request: IncomingMessage, socketFile: string | undefined): Verdict | Promise<Verdict> {
    const { socket, headers } = request
    if (mayBeForwarded(request) || 'x-forwarded-host' in headers || 'x-forwarded-proto' in headers) return FORWARDED
    const known = this.#verdicts.get(socket)
    if (known !== undefined) return known
    if (socketFile === undefined && !isWithinMachine(socket)) return REMOTE
    const verdict = (socketFile === undefined ? this.#judgeAccount(socket) : this.#judgeFile(socketFile)).then(
      (found) => {
        if (found === true) this.#verdicts.set(socket, found)
        else this.#verdicts.delete(socket)
        return found
      },
      (error: unknown) => {
        this.#verdicts.delete(socket)
        return `the peer cannot tell which account is calling (${errorMessage(error)}). Try again, or use ${USE_TOKEN}`
      }
    )
    this.#verdicts.set(socket, verdict)
    return verdict
  }

  async #judgeAccount(socket: Socket): Promise<Verdict> {
    if (this.token !== undefined) {
      const file = `~/.quorate-tokens of the peer's user`
      return `this system does not tell which account is calling. Send the token from ${file}, as quorate-ctl does for that user, or ${USE_TOKEN}`
    }
    const uid = await ownerOf(socket)
    if (uid === undefined) return `the peer cannot tell which account is calling, so the request needs ${USE_TOKEN}`
    if (uid === 0 || uid === process.geteuid?.()) return true
    const name = this.#group
    const group = await systemGroup(name)
    if (group?.uids.has(uid) === true) return true
    const refusal = `the account with the user ID ${uid} is not an admin of this peer`
    if (name === '') return `${refusal}, so it needs ${USE_TOKEN}`
    const create = group === undefined ? `sudo groupadd --system ${name}; ` : ''
    return `${refusal}. Make it one with \`${create}sudo usermod -aG ${name} $USER\`, or use ${USE_TOKEN}`
  }

  /** Node cannot ask who is at the other end of a Unix socket, so all accounts that can open it must be admins. */
  async #judgeFile(file: string): Promise<Verdict> {
    const { mode, uid, gid } = await stat(file)
    const isAdminGroup = async (name = ''): Promise<boolean> => (await systemGroup(name))?.gid === gid
    // Many systems give each user a group of the same name, and a umask that lets this group write.
    const ownGroup = orUndefined(() => userInfo().username)
    const isSafe =
      (uid === 0 || uid === process.geteuid?.()) &&
      (mode & 0o002) === 0 &&
      ((mode & 0o020) === 0 || (await isAdminGroup(this.#group)) || (await isAdminGroup(ownGroup)))
    return (
      isSafe ||
      `accounts that are not admins can open ${file}. Let only its owner and the group in cluster.admin_group write to it, or use ${USE_TOKEN}`
    )
  }

  /** Writes a token file for each address, unless the system tells who owns a socket. */
  async start(addresses: readonly AddressInfo[]): Promise<void> {
    if (addresses.length === 0 || canTellOwners()) return
    this.token = randomBytes(32).toString('hex')
    for (const { address, port } of addresses) {
      const file = tokenFileOf(process.env, address, port)
      await mkdir(dirname(file), { recursive: true, mode: 0o700 })
      await rm(file, { force: true })
      await writeFile(file, this.token, { flag: 'wx', mode: 0o600 })
      this.#tokenFiles.push(file)
    }
  }

  /** A file that remains does no harm, because its token ends with this process. */
  async stop(): Promise<void> {
    await Promise.allSettled(this.#tokenFiles.splice(0).map((file) => rm(file)))
  }
}
