/** A real nginx with TLS on loopback. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { run } from './daemon.ts'
import { outsideProgram } from './outside-programs.ts'

const [nginx, openssl] = [outsideProgram('nginx'), outsideProgram('openssl')]

/** The option `skip` of a test that needs nginx. */
export const withoutNginx: string | false = nginx.skip || openssl.skip

/**
 * Writes `nginx.conf`, and `cert.pem` and `key.pem` for the host, into the folder.
 *
 * @param servers - the `server` blocks
 * @returns the command that runs nginx there
 */
export async function prepareNginx(folder: string, servers: string, host = 'localhost'): Promise<string[]> {
  const file = (name: string): string => join(folder, name)
  const names = ['-subj', `/CN=${host}`, '-addext', `subjectAltName=DNS:${host},IP:127.0.0.1`]
  const files = ['-keyout', file('key.pem'), '-out', file('cert.pem')]
  await run(openssl.command, ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...files, ...names])
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  await writeFile(
    file('nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${folders.join(' ')} ${servers} }`
  )
  return [...nginx.command, '-p', folder, '-c', file('nginx.conf'), '-e', file('nginx.log')]
}

/** Starts the nginx of `prepareNginx`, and does not wait for it. @returns the function that ends it */
export async function startNginx(folder: string, servers: string): Promise<() => Promise<void>> {
  const [program, ...words] = await prepareNginx(folder, servers)
  const proxy = spawn(program!, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  return async () => {
    if (proxy.kill('SIGKILL')) await once(proxy, 'exit')
  }
}
