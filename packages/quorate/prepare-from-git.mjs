/**
 * The script `prepare` of the repository. For `npm install -g <git URL>`, it builds the programs into `dist` of npm's clone, which npm then packs and
 * installs. For `npm ci` in a checkout it does nothing. Plain JavaScript, because npm may run on an older Node.
 *
 * Decision 0026 explains the two faults of npm that this works around.
 */

import { spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, readFileSync, realpathSync, unlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = realpathSync(fileURLToPath(new URL('../..', import.meta.url)))
const own = join(root, 'packages', 'quorate')
const dist = join(root, 'dist')

// npm runs this script twice in its clone: while it installs the dependencies, and before it packs. Only the second run names the folder.
const packed = process.env.npm_package_resolved ?? ''
if (/git-clone\w+$/.test(root) && existsSync(packed) && realpathSync(packed) === root) {
  removeLinkToClone()
  build()
}

/** npm replaces the folder that it is about to fill by a link to its clone, and later deletes the clone. This restores the folder. */
function removeLinkToClone() {
  const prefix = process.env.npm_config_global_prefix
  if (prefix === undefined) return
  const target = join(prefix, process.platform === 'win32' ? '' : 'lib', 'node_modules', 'quorate')
  if (!existsSync(target) || realpathSync(target) !== root) return
  unlinkSync(target)
  mkdirSync(target)
}

function build() {
  const hasNode26 = Number.parseInt(process.versions.node, 10) >= 26
  // The root has the tools of the tests, of which only Node 26 may be needed.
  npm(root, 'ci', '--include=dev', ...(hasNode26 ? ['--workspaces', '--ignore-scripts'] : []))
  const path = `${join(root, 'node_modules', '.bin')}${delimiter}${process.env.PATH}`
  const node = hasNode26 ? process.execPath : 'node'
  run(node, ['--conditions=quorate-source', join(own, 'build.ts'), dist], root, { ...process.env, PATH: path })
  copyFileSync(join(own, 'THIRD-PARTY-LICENSES'), join(root, 'THIRD-PARTY-LICENSES'))

  // The libraries with native code go into `dist`, because npm deletes installed dependencies when it makes the link.
  const { dependencies, optionalDependencies } = JSON.parse(readFileSync(join(own, 'package.json'), 'utf8'))
  writeFileSync(join(dist, 'package.json'), JSON.stringify({ type: 'module', dependencies, optionalDependencies }))
  npm(dist, 'install', '--no-package-lock')
}

function npm(folder, ...args) {
  // The options of the command that started this script are in the environment, and must not apply here.
  const { npm_config_allow_scripts: _allowed, npm_config_local_prefix: _local, ...env } = process.env
  const local = ['--prefix', folder, '--global=false', '--location=project', '--dry-run=false']
  const quiet = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error']
  run(process.execPath, [process.env.npm_execpath, ...args, ...local, ...quiet], folder, env)
}

function run(program, args, cwd, env) {
  const { status, error } = spawnSync(program, args, { cwd, env, stdio: 'inherit' })
  if (status === 0) return
  console.error(`Quorate could not be built: ${[program, ...args].join(' ')} failed. ${error?.message ?? ''}`)
  process.exit(1)
}
