/** Generates the table of routes in `docs/reference/http-api.md` from `client/src/api/routes.ts`. */

import { type Routes, routes } from '@quorate/client/api'
import { addParameters, routeNotes as notes, pinParameters } from '@quorate/client/openapi'
import { table } from './printed-page.ts'

const answers = {
  object: 'one object',
  stream: 'one object per line',
  none: '204',
  add: 'one object per line, or an array',
  bytes: 'bytes',
  events: 'server-sent events'
} as const

export function routeTable(): string {
  const names = Object.keys(notes) as (keyof Routes)[]
  const parametersOf = (list: readonly string[]): string => {
    if (list === pinParameters) return 'those of a pin'
    if (list === addParameters) return 'those of a pin and of adding'
    return list.map((name) => `\`${name}\``).join(', ')
  }
  const rows = names.map((name) => {
    const { method, path, answer, role, ownerRole = '' } = routes[name]
    return [
      `\`${method}\``,
      `\`${path}\``,
      parametersOf(notes[name].parameters),
      answers[answer.kind],
      role === 'none' ? '' : role,
      ownerRole,
      notes[name].meaning
    ]
  })
  return table(['Method', 'Path', 'Parameters', 'Response', 'Role', 'Owner', 'Description'], rows)
}
