using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>How a command expresses an expiry: in seconds or milliseconds, as a TTL or as a Unix time.</summary>
/// <param name="UnitMs">The length of the unit in milliseconds.</param>
/// <param name="IsRelative">True for a TTL, false for a Unix time.</param>
internal readonly record struct ExpiryFormat(long UnitMs, bool IsRelative)
{
    public static readonly ExpiryFormat Seconds = new(1_000, IsRelative: true);
    public static readonly ExpiryFormat Milliseconds = new(1, IsRelative: true);
    public static readonly ExpiryFormat UnixSeconds = new(1_000, IsRelative: false);
    public static readonly ExpiryFormat UnixMilliseconds = new(1, IsRelative: false);

    private static readonly string[] Keywords = ["EX", "PX", "EXAT", "PXAT"];

    /// <summary>
    /// Returns the format for the <c>EX</c>, <c>PX</c>, <c>EXAT</c> or <c>PXAT</c> at an index, or null if the argument
    /// is something else or no value follows it.
    /// </summary>
    public static ExpiryFormat? FromOption(Arguments request, int index) => request switch
    {
        _ when index + 1 >= request.Count => null,
        _ when request.Is(index, "EX"u8) => Seconds,
        _ when request.Is(index, "PX"u8) => Milliseconds,
        _ when request.Is(index, "EXAT"u8) => UnixSeconds,
        _ when request.Is(index, "PXAT"u8) => UnixMilliseconds,
        _ => null,
    };

    /// <summary>Finds the expiry among parsed options. Returns null if there is none.</summary>
    /// <exception cref="CommandException">There are expiry options of more than one format.</exception>
    public static (ExpiryFormat Format, int ValueIndex)? FindOption(Arguments request, RequestOptions options)
    {
        var keywords = Keywords.Where(options.Has).ToList();
        CommandException.ThrowIf(keywords.Count > 1);
        if (keywords.Count == 0)
        {
            return null;
        }

        var valueIndex = options.ArgumentIndex(keywords[0]);
        return (FromOption(request, valueIndex - 1)!.Value, valueIndex);
    }

    /// <summary>Parses an argument in this format and returns the expiry in cluster time.</summary>
    /// <param name="minValue">The smallest valid argument, in this format's unit.</param>
    /// <param name="maxExpiresAtMs">The latest valid expiry.</param>
    /// <exception cref="CommandException">The argument is not an integer or is out of range.</exception>
    public long Parse(
        Transaction txn, Arguments request, int index, long minValue = 1, long maxExpiresAtMs = long.MaxValue)
    {
        var value = request.GetInteger(index);
        var originMs = IsRelative ? txn.NowMs : 0;
        if (value < minValue || value > (maxExpiresAtMs - originMs) / UnitMs)
        {
            throw new CommandException(
                $"ERR invalid expire time in '{request.GetString(0).ToLowerInvariant()}' command");
        }

        return IsRelative ? originMs + (value * UnitMs) : txn.Catalog.Clock.ToClusterMs(value * UnitMs);
    }

    /// <summary>Expresses a stored expiry in this format's unit, without rounding.</summary>
    public decimal Express(Transaction txn, long expiresAtMs) =>
        (IsRelative ? expiresAtMs - txn.NowMs : txn.Catalog.Clock.ToUnixMs(expiresAtMs)) / (decimal)UnitMs;
}
