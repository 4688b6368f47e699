/** The sign-in form for an access token, and the part of the header that shows the current user. */

import { useState } from 'preact/hooks'
import { textOf } from './dialog.tsx'
import { shortName } from './format.ts'
import { Failure, Field } from './parts.tsx'
import { lastRefusal, session, signIn, signOut, token } from './session.ts'

/**
 * The format of an access token. It is checked here, because the peer would treat any other text as if no token had
 * been sent.
 */
const TOKEN = /^quorate_[\da-f]{12}_[\w-]{43}$/

export function SignIn() {
  const [error, setError] = useState(lastRefusal)
  const submit = (event: Event): void => {
    event.preventDefault()
    const text = textOf(new FormData(event.currentTarget as HTMLFormElement), 'token')
    if (TOKEN.test(text)) signIn(text)
    else setError('This is not a whole access token. A token begins with "quorate_", and has 64 characters.')
  }
  return (
    <main>
      <form class="sign-in" onSubmit={submit}>
        <h1>Sign in</h1>
        <Field
          label="Access token"
          hint="from an admin of this cluster"
          name="token"
          type="password"
          required
          autofocus
          autocomplete="current-password"
        />
        <Failure error={error} />
        <div class="actions">
          <button type="submit" class="primary">
            Sign in
          </button>
          <a class="button" href="./">
            Continue without a token
          </a>
        </div>
      </form>
    </main>
  )
}

/**
 * Shows the current user in the header. "Sign out" is offered only for a token, because a page cannot make the browser
 * forget an HTTP Basic password.
 */
export function User() {
  const name = session.value?.owner ?? session.value?.name ?? ''
  return (
    <p class="user quiet">
      {name !== '' && <span class="name">{shortName(name)}</span>}
      {token !== undefined ? (
        <button type="button" onClick={() => signOut()}>
          Sign out
        </button>
      ) : (
        <a href="sign-in">{name === '' ? 'Sign in' : 'Change user'}</a>
      )}
    </p>
  )
}
