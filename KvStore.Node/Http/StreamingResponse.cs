namespace KvStore.Node.Http;

/// <summary>Flushing for long-running responses, which must not wait indefinitely for a stalled client.</summary>
internal static class StreamingResponse
{
    /// <summary>The number of buffered bytes above which a streaming response is flushed.</summary>
    public const int FlushThresholdBytes = 32 << 10;

    /// <summary>How long a client may stop reading before its connection is aborted.</summary>
    public static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Flushes the response, and aborts the connection if that exceeds <see cref="StallTimeout"/>.</summary>
    public static async Task FlushOrAbortAsync(HttpContext context, TimeProvider time)
    {
        var flush = context.Response.BodyWriter.FlushAsync(context.RequestAborted).AsTask();
        try
        {
            await flush.WaitAsync(StallTimeout, time);
        }
        catch (TimeoutException)
        {
            context.Abort();
            await flush; // Aborting the connection completes the flush.
        }
    }
}
