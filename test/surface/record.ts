/**
 * Writes what this checkout adds to the public surface into a new file of `releases/`. Run it for each release:
 *
 *     npx node --conditions=quorate-source test/surface/record.ts 0.2.0
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { format, openSurface, readReleases, releasesFolder, without } from './facts.ts'

const [name = ''] = process.argv.slice(2)
if (!/^\w[\w.-]*$/.test(name)) {
  console.error(`Give the name of the release, such as 0.2.0. ${JSON.stringify(name)} is not one.`)
  process.exit(2)
}
const releases = readReleases()
const added = releases.reduce((rest, { facts }) => without(rest, facts), (await openSurface())())
const file = join(releasesFolder, `${releases.length + 1}-${name}.txt`)
writeFileSync(
  file,
  `# What the release ${name} added to the public surface. docs/design/testing.md explains the lines.\n\n${format(added)}`
)
console.log(file)
