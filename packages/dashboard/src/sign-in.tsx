/** The form for an access token, and the user in the header. */

import { useState } from 'preact/hooks'
import { textOf } from './dialog.tsx'
import { shortName } from './format.ts'
import { lastRefusal, session, signIn, signOut, token } from './session.ts'

/** The peer takes any other text for a request without a token. */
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
        <label>
          Access token <small>from an admin of this cluster</small>
          <input name="token" type="password" required autofocus autocomplete="current-password" />
        </label>
        {error !== '' && (
          <p class="failure" role="alert">
            {error}
          </p>
        )}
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

/** A page cannot make the browser forget a password, so only a token from the form can be signed out. */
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
