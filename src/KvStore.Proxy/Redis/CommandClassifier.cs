using KvStore.Resp;

namespace KvStore.Proxy;

/// <summary>All that a proxy knows of Redis commands. It asks only after a failure.</summary>
/// <param name="IsRepeatable">
/// Returns whether a request affects nothing beyond its own connection, so that it can be sent again even if it has
/// been executed. It must return false for an unknown command.
/// </param>
/// <param name="IsBlocking">Returns whether a request can block its client, like <c>BRPOP</c>.</param>
public sealed record CommandClassifier(Func<Arguments, bool> IsRepeatable, Func<Arguments, bool> IsBlocking)
{
    // An error can be many times the size of its request, and all of them are in memory at once.
    private const int MaxRejections = 10_000;

    /// <summary>Returns whether the unanswered requests can be sent again, even if they have been executed.</summary>
    internal bool CanRepeat(RequestLog log)
    {
        // The answered requests are the ones that an open MULTI has queued.
        var hasExec = Parse(log.Unanswered).Any(request => request.Is(0, "EXEC"u8));
        return AreRepeatable(log.Unanswered) && (!hasExec || AreRepeatable(log.Answered));
    }

    /// <summary>Answers each complete request with an error, up to the first one that can block its client.</summary>
    /// <remarks>The workers of job queues exit on an error reply to that one, but reconnect without it.</remarks>
    internal void Reject(ReadOnlyMemory<byte> requests, string error, IBufferWriter<byte> output)
    {
        foreach (var _ in Parse(requests).TakeWhile(request => !IsBlocking(request)).Take(MaxRejections))
        {
            Reply.Error(error).WriteTo(output, isResp3: false);
        }
    }

    /// <summary>Returns the complete requests, each of which is valid until the next one is read.</summary>
    internal static IEnumerable<Arguments> Parse(ReadOnlyMemory<byte> bytes)
    {
        var reader = new RequestReader();
        var input = new ReadOnlySequence<byte>(bytes);
        while (reader.TryRead(ref input, out var request))
        {
            yield return request;
        }
    }

    // Whatever the reader stops at counts as a write. Empty lines, which get no reply, are skipped.
    private bool AreRepeatable(ReadOnlyMemory<byte> bytes)
    {
        var reader = new RequestReader();
        var input = new ReadOnlySequence<byte>(bytes);
        while (reader.TryRead(ref input, out var request))
        {
            if (!IsRepeatable(request))
            {
                return false;
            }
        }

        return input.IsEmpty;
    }
}
