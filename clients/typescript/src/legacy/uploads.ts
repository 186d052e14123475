/** Uploads a large value to a node of release 0.5.0, which cannot resume. */
import { LARGEST, PIECE } from "#verify/detached";

import { Answer } from "../answer.js";
import { Call } from "../call.js";
import type { Http, Request } from "../http.js";
import type { Reader } from "../source.js";
import { callFor, step } from "../transfer.js";

/** Makes one attempt, because a stream cannot go back to its first byte. */
async function putStream(http: Http, request: Request, reader: Reader): Promise<Uint8Array> {
  // `fetch` would report an error of the source as one of the connection.
  let failure: unknown;
  const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const part = await reader.take(PIECE).catch((error: unknown) => {
      failure = error;
      throw error;
    });
    if (part.length === 0) stream.close();
    else stream.enqueue(part);
  };
  try {
    return await http.send(callFor(http, LARGEST), { ...request, bytes: new ReadableStream({ pull }) });
  } catch (error) {
    throw failure ?? error;
  }
}

export async function uploadInOneRequest(http: Http, to: Request, reader: Reader): Promise<Answer> {
  const request: Request = { ...to, method: "PUT", path: `${to.path}/app/uploads` };
  const { blob } = reader;
  // A refusal in the middle of a long body would reach this client only as a broken connection.
  await new Call(http).raw(request.path, { ...to.query, size: `${blob?.size ?? 0}` }, to.headers);
  if (!blob) return Answer.parse(await putStream(http, request, reader));
  // A browser sends a stream only over HTTP/2, but a Blob everywhere.
  await reader.hashAll();
  return Answer.parse(await step(http, blob.size, (call) => http.send(call, { ...request, bytes: blob })));
}
