/** The private packages reach users inside the libraries (decision 0026). `test/e2e/install/package.release.e2e.ts` installs them, and this checks their manifests. */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

type Versions = Readonly<Record<string, string>>

interface Manifest {
  readonly name: string
  readonly private?: boolean
  readonly scripts?: Versions
  readonly dependencies?: Versions
  readonly optionalDependencies?: Versions
  readonly devDependencies?: Versions
  readonly bundleDependencies?: readonly string[]
  /** For a private package of which the library contains a single entry, that entry. See `packages/quorate/link-bundled.mjs`. */
  readonly bundleOnly?: Readonly<Record<string, string>>
  readonly exports?: Readonly<Record<string, { readonly 'quorate-source': string }>>
}

/** What only the tests of a private package use. */
const FOR_TESTS = [
  '@ipld/car',
  '@ipld/dag-pb',
  '@types/dns-packet',
  'consul',
  'fast-check',
  'ipfs-unixfs',
  'ipfs-unixfs-exporter',
  'ipfs-unixfs-importer'
]

/** What only one entry of a private package needs. A library that never imports the entry does not install it. */
const FOR_ONE_ENTRY: Versions = { '@rgrove/parse-xml': '@quorate/base/xml' }

const packages = fileURLToPath(new URL('../../packages', import.meta.url))
const manifests = globSync(join(packages, '*/package.json')).map(
  (path) => JSON.parse(readFileSync(path, 'utf8')) as Manifest
)
const libraries = manifests.filter((manifest) => manifest.private !== true)
const ctl = libraries.find(({ name }) => name === '@quorate/ctl')!
const installedWith = (manifest: Manifest): Versions => ({ ...manifest.dependencies, ...manifest.optionalDependencies })
const privateOnesOf = (library: Manifest): Manifest[] =>
  manifests.filter((other) => other.private === true && other.name in installedWith(library))

const importsEntry = (library: Manifest, entry: string): boolean =>
  [library, ...privateOnesOf(library)]
    .flatMap(({ name }) => globSync(join(packages, name.replace('@quorate/', ''), 'src/**/*.ts')))
    .some((file) => readFileSync(file, 'utf8').includes(`'${entry}'`))

it('bundles every private package that a library depends on', () => {
  assert.ok(libraries.some((library) => privateOnesOf(library).length > 0))
  for (const library of libraries) {
    const names = privateOnesOf(library).map(({ name }) => name)
    assert.deepEqual(new Set(library.bundleDependencies), new Set(names), `bundleDependencies of ${library.name}`)
    if (names.length > 0) assert.match(library.scripts?.prepack ?? '', /link-bundled/, `prepack of ${library.name}`)
  }
})

it('declares in each library what its bundled packages need, in the same versions', () => {
  for (const library of libraries) {
    for (const bundled of privateOnesOf(library)) {
      assert.deepEqual(installedWith(bundled), {}, `${bundled.name} is bundled, so it may only have devDependencies`)
      for (const [name, version] of Object.entries(bundled.devDependencies ?? {})) {
        if (FOR_TESTS.includes(name)) continue
        if (name in FOR_ONE_ENTRY && !importsEntry(library, FOR_ONE_ENTRY[name]!)) continue
        // What `ctl` must declare is found from its imports, below.
        if (library === ctl && !(name in installedWith(library))) continue
        assert.equal(
          installedWith(library)[name],
          version,
          `${library.name} must depend on ${name} ${version}, for ${bundled.name}`
        )
      }
    }
  }
})

/** The packages and entries that the files in the tarball of `ctl` import by name, such as `multiformats/cid`. */
function importsOfCtl(): string[] {
  const files = new Set(globSync(join(packages, 'ctl/src/**/*.ts')))
  for (const { name, exports } of privateOnesOf(ctl)) {
    const [folder, entry] = [join(packages, name.slice('@quorate/'.length)), ctl.bundleOnly?.[name]]
    const starts = entry === undefined ? 'src/**/*.ts' : exports![entry]!['quorate-source']
    for (const file of globSync(join(folder, starts))) files.add(file)
  }
  const names = new Set<string>()
  for (const file of files)
    for (const [, path] of readFileSync(file, 'utf8').matchAll(/(?:\bfrom |\bimport\(|^import )'([\w@./-]+)'/gm)) {
      if (path!.startsWith('.')) files.add(join(dirname(file), path!))
      else names.add(path!)
    }
  return [...names]
}

it('declares in ctl exactly the packages that the files in its tarball import', () => {
  const imported = importsOfCtl().map((path) => /^(?:@[^/]+\/)?[^/]+/.exec(path)![0])
  assert.deepEqual(new Set(Object.keys(installedWith(ctl))), new Set(imported))
})

it('reaches the IPFS package from ctl and from backups only by its narrow entry', () => {
  assert.deepEqual(ctl.bundleOnly, { '@quorate/ipfs': './blocks' })
  assert.deepEqual(
    importsOfCtl().filter((path) => path.startsWith('@quorate/ipfs')),
    ['@quorate/ipfs/blocks']
  )
})

it('keeps ctl at 16 outside packages, none of which belongs to an IPFS node', () => {
  assert.deepEqual(
    Object.keys(installedWith(ctl)).filter((name) => !name.startsWith('@quorate/')),
    [
      '@aws-sdk/credential-provider-web-identity',
      '@chainsafe/libp2p-noise',
      '@ipld/dag-cbor',
      '@libp2p/tcp',
      '@libp2p/yamux',
      '@multiformats/multiaddr',
      // `sync` and `publish` compute CIDs themselves, and this hash places the entries of a sharded folder.
      '@multiformats/murmur3',
      '@noble/hashes',
      // Backups read the answers of S3 with it.
      '@rgrove/parse-xml',
      'age-encryption',
      'aws4fetch',
      'cli-progress',
      'ignore',
      'libp2p',
      'multiformats',
      'yargs'
    ]
  )
})
