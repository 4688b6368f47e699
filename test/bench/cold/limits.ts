/** What this machine can do without IPFS: nginx for reads, and `tar` for copies. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { basename, delimiter, dirname, join } from 'node:path'
import { freePort, until } from '../../e2e/support/daemon.ts'

export const nginxProgram =
  process.env.NGINX_BIN ??
  process.env.PATH?.split(delimiter)
    .map((folder) => join(folder, 'nginx'))
    .find((path) => existsSync(path))

/** One process of nginx serves `root` while `use` runs. */
export async function withNginx<Result>(root: string, use: (url: string) => Promise<Result>): Promise<Result> {
  const address = `127.0.0.1:${await freePort()}`
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path nginx-temp;`)
  await writeFile(
    join(root, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
    http { access_log off; sendfile on; keepalive_requests 1000000000; ${temporary.join(' ')} server { listen ${address}; root .; } }`
  )
  const child = spawn(nginxProgram!, ['-e', 'stderr', '-p', root, '-c', 'nginx.conf'], { stdio: 'inherit' })
  await once(child, 'spawn')
  const ended = once(child, 'exit')
  try {
    await until('nginx answers', () => fetch(`http://${address}/nginx.conf`, { method: 'HEAD' }), 10_000)
    return await use(`http://${address}`)
  } finally {
    child.kill('SIGKILL')
    await ended
  }
}

/** Makes one copy of a file or folder, with `tar` at both ends of a TCP connection, and syncs it. @returns seconds */
export async function copyWithTar(path: string, scratch: string): Promise<number> {
  const target = await mkdtemp(join(scratch, 'copy-'))
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  try {
    await once(server, 'listening')
    const sender = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const [[receiver]] = (await Promise.all([once(server, 'connection'), once(sender, 'connect')])) as [
      [Socket],
      unknown
    ]
    await syncDisk(target)
    const startMs = performance.now()
    const children = [
      spawn('tar', ['-cf', '-', '-b', '512', '-C', dirname(path), `./${basename(path)}`], {
        stdio: ['ignore', sender, 'inherit']
      }),
      spawn('tar', ['-xf', '-', '-b', '512', '-B', '-C', target], { stdio: [receiver, 'ignore', 'inherit'] })
    ]
    // The children have their own descriptors.
    sender.destroy()
    receiver.destroy()
    await Promise.all(children.map(succeeded))
    await syncDisk(target)
    return (performance.now() - startMs) / 1000
  } finally {
    server.close()
    await rm(target, { recursive: true, force: true })
  }
}

/** Writes everything to the disk that holds `folder`. */
export const syncDisk = (folder: string): Promise<void> =>
  succeeded(spawn('sync', ['-f', folder], { stdio: 'inherit' }))

async function succeeded(child: ChildProcess): Promise<void> {
  await once(child, 'exit')
  if (child.exitCode !== 0)
    throw new Error(`${child.spawnargs.join(' ')} ended with ${child.exitCode ?? child.signalCode}`)
}
