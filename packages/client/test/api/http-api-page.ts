/** Generates the table of routes in `docs/reference/http-api.md` from `client/src/api/routes.ts`. */

import { type Routes, routes } from '@quorate/client/api'
import { addParameters, routeNotes as notes, pinParameters } from '@quorate/client/openapi'
import { table } from './printed-page.ts'

const answers = {
  object: 'JSON',
  stream: 'JSON lines',
  none: 'empty (204)',
  add: 'JSON lines, or an array',
  bytes: 'binary',
  events: 'server-sent events'
} as const

export function routeTable(): string {
  const names = Object.keys(notes) as (keyof Routes)[]
  const parametersOf = (list: readonly string[]): string => {
    if (list === pinParameters) return '[pin parameters](#parameters-of-a-pin)'
    if (list === addParameters)
      return '[pin parameters](#parameters-of-a-pin), [upload parameters](#parameters-of-adding)'
    return list.map((name) => `\`${name}\``).join(', ')
  }
  const rows = names.map((name) => {
    const { method, path, answer, role, ownerRole } = routes[name]
    return [
      `\`${method}\``,
      `\`${path}\``,
      parametersOf(notes[name].parameters),
      answers[answer.kind],
      role,
      ownerRole ?? (role === 'none' ? 'none' : 'not allowed'),
      notes[name].meaning
    ]
  })
  return table(
    ['Method', 'Path', 'Parameters', 'Response', 'Required role', 'Required role for owners', 'Description'],
    rows
  )
}
