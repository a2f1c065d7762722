namespace KvStore.Benchmarks;

/// <summary>Formats a connection's requests and recognizes their responses, without doing any I/O.</summary>
internal interface IProtocol
{
    /// <summary>Whether a replica can answer the request that was formatted last.</summary>
    bool IsReadOnly => false;

    /// <summary>Formats the request for a key. The bytes are valid until the next call.</summary>
    ReadOnlySpan<byte> FormatRequest(int key);

    /// <summary>Determines whether the response to a request has fully arrived.</summary>
    /// <param name="received">All bytes received since the request was sent. Must not be empty.</param>
    /// <param name="isSuccess">Whether the request succeeded. Meaningful only if the response is complete.</param>
    /// <returns>True if the response is complete.</returns>
    bool TryParseResponse(ReadOnlySpan<byte> received, out bool isSuccess);

    /// <summary>Formats what the request still has to send after a successful response; empty if it is done.</summary>
    ReadOnlySpan<byte> FormatFollowUp() => [];
}
