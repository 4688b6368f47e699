/** Generates the table of `docs/reference/errors.md` from `client/src/api/error-codes.ts`, and checks that the page is up to date. */

import { it } from 'node:test'
import { errorCodes } from '@quorate/client/api'
import { assertPrinted, table } from './printed-page.ts'

// After a change of the table: QUORATE_UPDATE_DOCS=1 node --conditions=quorate-source --test <this file>
it('docs/reference/errors.md matches the table of error codes', async () => {
  const rows = Object.entries(errorCodes).map(([code, { status, retryable, meaning, message }]) => [
    `\`${code}\``,
    String(status),
    retryable ? 'yes' : 'no',
    meaning,
    message
  ])
  await assertPrinted(
    'reference/errors.md',
    table(['Code', 'Status', 'Try again', 'Meaning', 'Message, or how it begins'], rows)
  )
})
