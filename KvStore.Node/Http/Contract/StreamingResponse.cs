using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Sends the parts of long-running responses, which must not wait indefinitely for a stalled client.</summary>
internal static class StreamingResponse
{
    /// <summary>The number of buffered bytes above which a streaming response is sent.</summary>
    public const int SendThresholdBytes = 32 << 10;

    /// <summary>How long a client may stop reading before its connection is aborted.</summary>
    public static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Sends what is buffered, and aborts the connection if that exceeds <see cref="StallTimeout"/>.</summary>
    public static async Task SendOrAbortAsync(HttpContext context, TimeProvider time)
    {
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
