/**
 * Builds the users' manual from the Markdown of the repository. Only the results are shipped (decision 0095).
 *
 * @packageDocumentation
 */

export { manPage } from './man-page.ts'
export { writeManual } from './write-manual.ts'
