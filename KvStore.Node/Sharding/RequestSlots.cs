using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Finds the hash slot of a Redis request, and refuses what cannot work within one slot.</summary>
internal static class RequestSlots
{
    /// <summary>The slot of a request without keys.</summary>
    public const int None = -1;

    /// <summary>The slot of a request whose keys have different ones.</summary>
    public const int Several = -2;

    /// <summary>Redis's error for a request or a transaction with <see cref="Several"/> slots.</summary>
    public const string CrossSlotError = "CROSSSLOT Keys in request don't hash to the same slot";

    /// <summary>The most that a <c>PUBLISH</c> may have, so that it fits into one request to another shard.</summary>
    public const int MaxPublishBytes = 7 << 20;

    /// <summary>Returns the slot of the keys or shard channels, <see cref="None"/> or <see cref="Several"/>.</summary>
    /// <param name="request">It must have as many arguments as the command accepts.</param>
    public static int Find(Command command, Arguments request)
    {
        var keys = command.Keys;
        return command.Name switch
        {
            _ when keys.IsMovable =>
                keys.GetKeys(request).Select(key => HashSlot.Of(key.Span)).Aggregate(None, Combine),
            _ when keys.HasFixedKeys => FindAt(request, keys.First, keys.GetLastPosition(request.Count), keys.Step),
            "spublish" => HashSlot.Of(request[1].Span),
            "ssubscribe" => FindAt(request, first: 1, last: request.Count - 1, step: 1),
            _ => None,
        };
    }

    /// <summary>Returns the slot of two requests together.</summary>
    public static int Combine(int first, int second) =>
        first == None || first == second ? second
        : second == None ? first
        : Several;

    /// <summary>Returns why no shard executes a request, whatever its slot; null if one does.</summary>
    public static string? FindRefusal(Command command, Arguments request) => command.Name switch
    {
        "sort" or "sort_ro" => CheckSortPatterns(request),
        "swapdb" => "ERR SWAPDB is not allowed in cluster mode",
        "publish" when request.ByteCount > MaxPublishBytes =>
            $"ERR A message to all shards may have {MaxPublishBytes} bytes. Use SPUBLISH for a larger one.",
        _ => null,
    };

    private static int FindAt(Arguments request, int first, int last, int step)
    {
        var slot = None;
        for (var i = first; i <= last; i += step)
        {
            slot = Combine(slot, HashSlot.Of(request[i].Span));
        }

        return slot;
    }

    private static string? CheckSortPatterns(Arguments request)
    {
        for (var i = 2; i + 1 < request.Count; i++)
        {
            var value = request[i + 1].Span;
            var isBy = request.Is(i, "BY"u8);
            var isGet = request.Is(i, "GET"u8);
            var formsKeys = isBy ? value.Contains((byte)'*') : isGet && value is not [(byte)'#'];
            if (formsKeys && !IsInSlot(value, HashSlot.Of(request[1].Span)))
            {
                return $"ERR {(isBy ? "BY" : "GET")} option of SORT denied in Cluster mode when keys formed by the "
                    + "pattern may be in different slots.";
            }

            i += isBy || isGet || request.Is(i, "STORE"u8) ? 1 : 0;
        }

        return null;
    }

    // The element replaces the first asterisk, so the slot is certain only if a whole hash tag precedes that.
    private static bool IsInSlot(ReadOnlySpan<byte> pattern, int slot)
    {
        var asterisk = pattern.IndexOf((byte)'*');
        var prefix = asterisk < 0 ? pattern : pattern[..asterisk];
        return (asterisk < 0 || HashSlot.FindTag(prefix) is not null) && HashSlot.Of(prefix) == slot;
    }
}
