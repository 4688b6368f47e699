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
 * Writes `cert.pem` and `key.pem` for `localhost` into the folder, and starts nginx there. It does not wait for it.
 *
 * @param servers - the `server` blocks
 * @returns the function that ends it
 */
export async function startNginx(folder: string, servers: string): Promise<() => Promise<void>> {
  const file = (name: string): string => join(folder, name)
  const names = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1']
  const files = ['-keyout', file('key.pem'), '-out', file('cert.pem')]
  await run(openssl.command, ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...files, ...names])
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  await writeFile(
    file('nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${folders.join(' ')} ${servers} }`
  )
  const words = ['-p', folder, '-c', file('nginx.conf'), '-e', file('nginx.log')]
  const proxy = spawn(nginx.command[0]!, words, { stdio: ['ignore', 'ignore', 'inherit'] })
  return async () => {
    if (proxy.kill('SIGKILL')) await once(proxy, 'exit')
  }
}
