using System.Text.Json;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Sends the parts of long-running responses, which must not wait indefinitely for a stalled client.</summary>
internal static class StreamingResponse
{
    private const int SendThresholdBytes = 32 << 10;

    /// <summary>How long a client may stop reading before its connection is aborted.</summary>
    public static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Calls <see cref="SendOrAbortAsync"/> once enough is buffered to be worth a send.</summary>
    /// <param name="json">The writer of the body, if there is one. It holds a few KiB itself.</param>
    public static Task SendIfFullAsync(HttpContext context, TimeProvider time, Utf8JsonWriter? json = null) =>
        context.Response.BodyWriter.UnflushedBytes + (json?.BytesPending ?? 0) > SendThresholdBytes
            ? SendOrAbortAsync(context, time, json)
            : Task.CompletedTask;

    /// <summary>Sends what is buffered, and aborts the connection if that exceeds <see cref="StallTimeout"/>.</summary>
    /// <param name="json">The writer of the body, if there is one.</param>
    public static async Task SendOrAbortAsync(HttpContext context, TimeProvider time, Utf8JsonWriter? json = null)
    {
        json?.Flush();
        var sending = context.Response.BodyWriter.FlushAsync(context.RequestAborted).AsTask();
        try
        {
            await sending.WaitAsync(StallTimeout, time);
        }
        catch (TimeoutException)
        {
            context.Abort();
            await sending; // Aborting the connection completes the task.
        }

        if (Poller.Current is not null)
        {
            await Task.Yield(); // A send can complete on a socket thread, whose other clients would wait.
        }
    }
}
