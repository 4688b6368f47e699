/** The private packages reach users inside the libraries (decision 0026). `test/e2e/package.e2e.ts` installs them, and this checks their manifests. */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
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
}

/** What only the tests of a private package use. */
const FOR_TESTS = ['fast-check', 'ipfs-unixfs-importer']

const manifests = globSync(fileURLToPath(new URL('../../packages/*/package.json', import.meta.url))).map(
  (path) => JSON.parse(readFileSync(path, 'utf8')) as Manifest
)
const libraries = manifests.filter((manifest) => manifest.private !== true)
const installedWith = (manifest: Manifest): Versions => ({ ...manifest.dependencies, ...manifest.optionalDependencies })
const privateOnesOf = (library: Manifest): Manifest[] =>
  manifests.filter((other) => other.private === true && other.name in installedWith(library))

it('bundles every private package that a library depends on', () => {
  assert.ok(libraries.some((library) => privateOnesOf(library).length > 0))
  for (const library of libraries) {
    const names = privateOnesOf(library).map(({ name }) => name)
    assert.deepEqual(new Set(library.bundleDependencies), new Set(names), `bundleDependencies of ${library.name}`)
    if (names.length > 0) assert.match(library.scripts?.prepack ?? '', /link-bundled/, `prepack of ${library.name}`)
  }
})

it('reaches the IPFS package from backups only by its narrow entry', () => {
  for (const path of globSync(fileURLToPath(new URL('../../packages/backup/src/**/*.ts', import.meta.url))))
    assert.doesNotMatch(readFileSync(path, 'utf8'), /'@quorate\/ipfs(?!\/blocks')/, path)
})

it('declares in each library what its bundled packages need, in the same versions', () => {
  for (const library of libraries) {
    for (const bundled of privateOnesOf(library)) {
      assert.deepEqual(installedWith(bundled), {}, `${bundled.name} is bundled, so it may only have devDependencies`)
      for (const [name, version] of Object.entries(bundled.devDependencies ?? {})) {
        if (FOR_TESTS.includes(name)) continue
        assert.equal(
          installedWith(library)[name],
          version,
          `${library.name} must depend on ${name} ${version}, for ${bundled.name}`
        )
      }
    }
  }
})
