/**
 * Writes the table of rules into the documentation (`../rules/table.ts`):
 *
 *   npx node --conditions=quorate-source packages/simulator/test/simulation/write-tables.ts
 */

import { writeTable } from '../rules/table.ts'

writeTable()
