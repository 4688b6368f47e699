/**
 * A small disk for the consensus data of a peer, so that a fault can fill it. It is a tmpfs that is mounted in the sandbox of the run (`sandbox.ts`).
 */

import { mkdir, mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { run } from '../e2e/support/daemon.ts'

/** Enough for a few segments of the log. */
const SIZE = '64m'
const MIB = new Uint8Array(1024 * 1024)

export class SmallDisk {
  readonly folder: string

  private constructor(folder: string) {
    this.folder = folder
  }

  /** Why such a disk is not possible. Undefined if it is. */
  static async missing(): Promise<string | undefined> {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-nemesis-disk-'))
    try {
      await (await SmallDisk.mount(folder)).unmount()
      return undefined
    } catch (error) {
      return error instanceof Error ? error.message : String(error)
    } finally {
      await rm(folder, { recursive: true, force: true })
    }
  }

  /** @throws {Error} when mounting is not permitted */
  static async mount(folder: string): Promise<SmallDisk> {
    await mkdir(folder, { recursive: true })
    const { code, stderr } = await run(['mount', '-t', 'tmpfs', '-o', `size=${SIZE},mode=0700`, 'nemesis', folder], [])
    if (code !== 0) throw new Error(`cannot mount a tmpfs: ${stderr.trim()}`)
    return new SmallDisk(folder)
  }

  /** Takes all space that is free. */
  async fill(): Promise<void> {
    const file = await open(this.filler, 'a')
    try {
      // A write takes what is left, and the next one fails. Smaller writes would need minutes if space becomes free meanwhile.
      for (;;) await file.write(MIB)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    } finally {
      await file.close()
    }
  }

  async drain(): Promise<void> {
    await rm(this.filler, { force: true })
  }

  async unmount(): Promise<void> {
    await run(['umount', '--lazy', this.folder], [])
  }

  private get filler(): string {
    return join(this.folder, 'filler')
  }
}

/** Fills the disks, and takes all space that becomes free after at most `pauseMs`. Disposing it frees the space. */
export async function keepFull(disks: readonly SmallDisk[], pauseMs: number): Promise<AsyncDisposable> {
  const fill = (): Promise<unknown> => Promise.all(disks.map((disk) => disk.fill()))
  await fill()
  let isStopped = false
  const filling = (async () => {
    while (!isStopped) await delay(pauseMs).then(fill)
  })()
  return {
    [Symbol.asyncDispose]: async () => {
      isStopped = true
      await filling
      await Promise.all(disks.map((disk) => disk.drain()))
    }
  }
}
