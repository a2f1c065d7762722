using KvStore.Resp;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>All that a proxy knows of Redis commands. It asks only when a session moves or fails.</summary>
/// <param name="IsBlocking">Returns whether a request can block its client, like <c>BRPOP</c>.</param>
/// <param name="MayPublish">Returns whether a request can publish a message, like a script.</param>
public sealed record CommandClassifier(Func<Arguments, bool> IsBlocking, Func<Arguments, bool> MayPublish)
{
    // An error can be many times the size of its request, and all of them are in memory at once.
    private const int MaxRejections = 10_000;

    /// <summary>Answers each complete request with an error, up to the first one that can block its client.</summary>
    /// <remarks>The workers of job queues exit on an error reply to that one, but reconnect without it.</remarks>
    internal void Reject(ReadOnlyMemory<byte> requests, string error, IBufferWriter<byte> output)
    {
        foreach (var _ in Parse(requests).TakeWhile(request => !IsBlocking(request)).Take(MaxRejections))
        {
            Reply.Error(error).WriteTo(output, isResp3: false);
        }
    }

    /// <summary>Returns whether a reader's requests can start over on another node, and lose nothing.</summary>
    /// <remarks>A blocked one could skip an entry, and a repeated one publishes no message.</remarks>
    internal bool CanRestart(ReadOnlyMemory<byte> requests) =>
        !Parse(requests).Any(request => IsBlocking(request) || MayPublish(request));

    /// <summary>Returns the contexts of the <c>TRACEPARENT</c> commands among some requests.</summary>
    internal static IEnumerable<ActivityContext> FindTraceParents(ReadOnlyMemory<byte> requests) =>
        Parse(requests).Select(TraceParent.Find).OfType<ActivityContext>();

    /// <summary>Returns whether some requests contain <c>CLIENT TRACKING</c>.</summary>
    internal static bool EnablesTracking(ReadOnlyMemory<byte> requests) =>
        Parse(requests).Any(request => request.Count > 1 && request.Is(0, "CLIENT"u8) && request.Is(1, "TRACKING"u8));

    /// <summary>Returns the clients to which some requests redirect their invalidations.</summary>
    internal static IEnumerable<long> FindRedirectIds(ReadOnlyMemory<byte> requests) =>
        Parse(requests).Select(RelayReader.FindRedirectId).OfType<long>();

    /// <summary>Returns whether the commands that restore a session's settings include a <c>WATCH</c>.</summary>
    internal static bool RestoresWatch(ReadOnlyMemory<byte> settings) =>
        Parse(settings).Any(RelayHandshake.IsHandshake);

    // Returns the complete requests, each of which is valid until the next one is read.
    private static IEnumerable<Arguments> Parse(ReadOnlyMemory<byte> bytes)
    {
        var reader = new RequestReader();
        var input = new ReadOnlySequence<byte>(bytes);
        while (reader.TryRead(ref input, out var request))
        {
            yield return request;
        }
    }
}
