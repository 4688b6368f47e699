/**
 * A server on a loopback address that returns the answers of a test, and records its requests. It does not use the definitions of the API. So an
 * error in them cannot hide behind the same error here.
 */
import { type IncomingMessage, type ServerResponse } from 'node:http';
export type Handler = (request: IncomingMessage, response: ServerResponse) => void | Promise<void>;
export declare class FakePeer implements AsyncDisposable {
    #private;
    /** Method and target of each request, in order. */
    readonly requests: string[];
    readonly headers: IncomingMessage['headers'][];
    private constructor();
    static start(handler: Handler): Promise<FakePeer>;
    get port(): number;
    get baseUrl(): string;
    get multiaddr(): string;
    [Symbol.asyncDispose](): Promise<void>;
}
/** A port on which no program listens. */
export declare function deadPort(): Promise<number>;
export declare function sendJson(response: ServerResponse, status: number, body: unknown, headers?: Record<string, string>): void;
/** Sends a stream like a peer, with the trailer at its end. */
export declare function sendStream(response: ServerResponse, items: readonly unknown[], streamError?: string, code?: string): void;
/** A promise with a function that resolves it, for a server that must wait for the test. */
export declare function gate(): {
    readonly opened: Promise<void>;
    open(): void;
};
//# sourceMappingURL=fake-peer.d.ts.map