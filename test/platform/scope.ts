/** Builds what one simulated thread sees of its process: `process`, `console`, and the modules that differ between threads. */

import { Console } from 'node:console'
import diagnostics, { type ChannelListener } from 'node:diagnostics_channel'
import { EventEmitter } from 'node:events'
import { isBuiltin } from 'node:module'
import os from 'node:os'
import { Writable } from 'node:stream'
import v8 from 'node:v8'
import type { Loose } from './patch.ts'
import type { Programs, Scope } from './programs.ts'
import { kernel, type Thread } from './scheduler.ts'

const nothing = (): undefined => undefined
/** The programs take some decisions by their use of memory, which differs between runs. */
const HEAP_BYTES = 2 ** 26
const HEAP = { used_heap_size: HEAP_BYTES, total_heap_size: HEAP_BYTES, external_memory: 0, heap_size_limit: 2 ** 32 }

function hrtime([seconds, nanoseconds]: readonly [number, number] = [0, 0]): [number, number] {
  const ms = kernel.readClock() - 1000 * seconds - nanoseconds / 1e6
  return [Math.floor(ms / 1000), Math.floor((ms % 1000) * 1e6)]
}

hrtime.bigint = (): bigint => BigInt(Math.floor(kernel.readClock() * 1e6))

/** A library uses it to share locks between the threads of one process, which the programs do not need. */
class BroadcastChannel extends EventTarget {
  readonly postMessage = nothing
  readonly close = nothing
  readonly unref = nothing
}

/** @param shared - the properties of `process` that all threads of the process have in common, such as `argv` */
export function scopeOf(thread: Thread, programs: Programs, shared: object, workerThreads: object): Scope {
  const output = (fd: number): Writable => {
    const write = (bytes: Buffer, _encoding: string, done: () => void): void => {
      if (thread.isAlive) thread.main.print!(fd, Buffer.from(bytes))
      done()
    }
    return Object.assign(new Writable({ write }), { fd })
  }
  const { platform, arch, version, versions, release, config, features, execPath, nextTick, cwd, umask } = process
  const own: Loose = Object.assign(new EventEmitter(), shared, {
    ...{ platform, arch, version, versions, release, config, features, execPath, nextTick, cwd, umask },
    ...{ getuid: process.getuid, getgid: process.getgid, geteuid: process.geteuid, emitWarning: nothing },
    pid: thread.main.id,
    execArgv: [],
    stdout: output(1),
    stderr: output(2),
    hrtime,
    uptime: () => performance.now() / 1000,
    cpuUsage: () => ({ user: 0, system: 0 }),
    memoryUsage: Object.assign(() => ({ rss: HEAP_BYTES, heapUsed: HEAP_BYTES }), { rss: () => HEAP_BYTES }),
    getBuiltinModule: (name: string) => load(name)
  })
  /** By the name of the channel. They get only the messages of this thread. */
  const listeners = new Map<string, Set<ChannelListener>>()
  const modules: Record<string, () => unknown> = {
    process: () => own,
    worker_threads: () => workerThreads,
    cluster: () => ({ isPrimary: true, on: nothing }),
    tty: () => ({ isatty: () => false }),
    v8: () => ({ ...v8, getHeapStatistics: () => HEAP }),
    os: () => ({ ...os, setPriority: nothing, hostname: () => 'simulated', availableParallelism: () => 2 }),
    module: () => ({ createRequire: () => load, enableCompileCache: nothing, flushCompileCache: nothing }),
    diagnostics_channel: () => ({
      ...diagnostics,
      subscribe(name: string, listener: ChannelListener) {
        if (!listeners.has(name)) {
          const publish: ChannelListener = (...message) => {
            if (kernel.current === thread) for (const each of listeners.get(name)!) each(...message)
          }
          listeners.set(name, new Set())
          diagnostics.subscribe(name, publish)
          thread.cleanups.add(() => diagnostics.unsubscribe(name, publish))
        }
        listeners.get(name)!.add(listener)
      },
      unsubscribe: (name: string, listener: ChannelListener) => listeners.get(name)?.delete(listener)
    }),
    // The lock of a data folder is an open database, and ends with its process.
    sqlite: () => ({
      DatabaseSync: class extends process.getBuiltinModule('node:sqlite').DatabaseSync {
        constructor(path: string, options: object) {
          super(path, options)
          thread.cleanups.add(() => this.isOpen && this.close())
        }
      }
    })
  }
  function load(name: string): unknown {
    const short = name.replace('node:', '')
    return modules[short]?.() ?? (isBuiltin(name) ? process.getBuiltinModule(name) : programs.require(name))
  }
  return { process: own, console: new Console(own.stdout, own.stderr), BroadcastChannel }
}
