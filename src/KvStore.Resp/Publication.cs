namespace KvStore.Resp;

/// <summary>A pub/sub message, which is delivered to local subscribers and broadcast to the other nodes.</summary>
/// <param name="Channel">The channel name or, for a count request and its responses, a correlation ID.</param>
/// <param name="Body">The published message, or the content of a count request or response.</param>
public sealed record Publication(PublicationKind Kind, ReadOnlyMemory<byte> Channel, ReadOnlyMemory<byte> Body)
{
    private const int OverheadBytes = 200;

    /// <summary>The approximate memory footprint, for bounding queues.</summary>
    public int SizeInBytes => Channel.Length + Body.Length + OverheadBytes;
}
