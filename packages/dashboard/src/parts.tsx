/** Small components that several pages and dialogs share: form fields, error messages and placeholders for lists. */

import type { InputHTMLAttributes } from 'preact'
import { linkTo, type PageRoute } from './route.ts'

interface FieldProps extends Omit<InputHTMLAttributes, 'role'> {
  readonly label: string
  /** A short explanation, shown in smaller type after the label. */
  readonly hint?: string
}

/** An input with its label. Other properties are passed to the input. Plain text inputs have no autocompletion. */
export const Field = ({ label, hint, ...input }: FieldProps) => (
  <label>
    {label} {hint !== undefined && <small>{hint}</small>}
    <input autocomplete={input.type === undefined ? 'off' : undefined} {...(input as object)} />
  </label>
)

/** Capitalizes a message only if it begins with a common word, because it may also begin with a user's name or path. */
export const asSentence = (text: string): string =>
  text.replace(/^(?=(?:the|this|that|an?|no|not|only|cannot|could|too|error|parameter) )./, (first) =>
    first.toUpperCase()
  )

/** Shows an error message, which screen readers announce. Shows nothing if the message is empty. */
export const Failure = ({ error }: { readonly error: string }) =>
  error === '' ? null : (
    <p class="failure" role="alert">
      {asSentence(error)}
    </p>
  )

interface NotLoadedProps {
  /** What the list contains, such as `pins`. */
  readonly what: string
  readonly error: string
  /** If set, the error message has a button that calls it. */
  readonly onRetry?: () => void
}

/** Takes the place of a list that could not be read or, if `error` is empty, that is still being read. */
export function NotLoaded({ what, error, onRetry }: NotLoadedProps) {
  if (error === '') return <p class="empty quiet">Reading the {what}…</p>
  return (
    <div class="empty" role="alert">
      <h2>The {what} cannot be read</h2>
      <p>{error}</p>
      {onRetry && (
        <button type="button" onClick={onRetry}>
          Try again
        </button>
      )}
    </div>
  )
}

/** Takes the place of a list that has no entries. */
export const EmptyList = ({ what, text }: { readonly what: string; readonly text: string }) => (
  <div class="empty">
    <h2>No {what}</h2>
    <p>{text}</p>
  </div>
)

interface FiltersProps {
  readonly filters: readonly { readonly name: string; readonly label: string }[]
  readonly current: string
  /** Where the links lead. Each link sets its own `filter`. */
  readonly place: Partial<PageRoute>
}

export const Filters = ({ filters, current, place }: FiltersProps) => (
  <nav class="filters" aria-label="Filter">
    {filters.map(({ name, label }) => (
      <a key={name} href={linkTo({ ...place, filter: name })} aria-current={name === current ? 'true' : undefined}>
        {label}
      </a>
    ))}
  </nav>
)
