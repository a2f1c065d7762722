using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that set, read and remove the TTL of a key.</summary>
internal static class ExpiryCommands
{
    private const int NoSuchKey = -2;
    private const int NoExpiry = -1;

    public static DataCommand[] All { get; } =
    [
        new("ttl", arity: 2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiry(txn, request, ExpiryFormat.Seconds)),
        new("pttl", arity: 2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiry(txn, request, ExpiryFormat.Milliseconds)),
        new("expiretime", arity: 2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiry(txn, request, ExpiryFormat.UnixSeconds)),
        new("pexpiretime", arity: 2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Read),
            (txn, request) => GetExpiry(txn, request, ExpiryFormat.UnixMilliseconds)),
        new("expire", arity: -3, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiry(txn, request, ExpiryFormat.Seconds)),
        new("pexpire", arity: -3, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiry(txn, request, ExpiryFormat.Milliseconds)),
        new("expireat", arity: -3, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiry(txn, request, ExpiryFormat.UnixSeconds)),
        new("pexpireat", arity: -3, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Write),
            (txn, request) => SetExpiry(txn, request, ExpiryFormat.UnixMilliseconds)),
        new("persist", arity: 2, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.Write), Persist),
    ];

    /// <summary>
    /// Evaluates the option <c>NX</c>, <c>XX</c>, <c>GT</c> or <c>LT</c>. An old expiry of 0 means none, which compares
    /// as later than any expiry.
    /// </summary>
    public static bool IsConditionMet(string option, long oldExpiresAtMs, long newExpiresAtMs) => option switch
    {
        "NX" => oldExpiresAtMs == 0,
        "XX" => oldExpiresAtMs != 0,
        "GT" => oldExpiresAtMs != 0 && newExpiresAtMs > oldExpiresAtMs,
        "LT" => oldExpiresAtMs == 0 || newExpiresAtMs < oldExpiresAtMs,
        _ => throw new ArgumentOutOfRangeException(nameof(option)),
    };

    /// <summary><c>PERSIST key</c></summary>
    private static Reply Persist(Transaction txn, Arguments request)
    {
        if (txn.ReadForUpdate(request[1].Span) is not { Value: not null, ExpiresAtMs: > 0 } stored)
        {
            return 0;
        }

        txn.SetExpiry(request[1], StoredCollection.WithSize(txn, request[1], stored), expiresAtMs: 0);
        return 1;
    }

    /// <summary><c>TTL key</c>, and likewise <c>PTTL</c>, <c>EXPIRETIME</c> and <c>PEXPIRETIME</c>.</summary>
    private static long GetExpiry(Transaction txn, Arguments request, ExpiryFormat format)
    {
        var stored = txn.Read(request[1].Span);
        if (stored.Value is null)
        {
            return NoSuchKey;
        }

        if (stored.ExpiresAtMs == 0)
        {
            return NoExpiry;
        }

        return (long)Math.Round(format.Express(txn, stored.ExpiresAtMs), MidpointRounding.AwayFromZero);
    }

    /// <summary>
    /// <c>EXPIRE key time [NX | XX | GT | LT]</c>, and likewise <c>PEXPIRE</c>, <c>EXPIREAT</c> and <c>PEXPIREAT</c>.
    /// </summary>
    private static Reply SetExpiry(Transaction txn, Arguments request, ExpiryFormat format)
    {
        var conditions = ParseConditions(request);
        var expiresAtMs = format.Parse(txn, request, 2, minValue: long.MinValue / format.UnitMs);
        var stored = txn.ReadForUpdate(request[1].Span);
        if (stored.Value is null)
        {
            return 0;
        }

        for (var i = 0; i < conditions.Count; i++)
        {
            if (!IsConditionMet(conditions[i].Name, stored.ExpiresAtMs, expiresAtMs))
            {
                return 0;
            }
        }

        if (expiresAtMs <= txn.NowMs)
        {
            return txn.Delete(request[1]) ? 1 : 0;
        }

        txn.SetExpiry(request[1], StoredCollection.WithSize(txn, request[1], stored), expiresAtMs);
        return 1;
    }

    private static IReadOnlyList<(string Name, int ArgumentIndex)> ParseConditions(Arguments request)
    {
        var options = new RequestOptions(request, 3, "NX", "XX", "GT", "LT");
        options.ThrowIfAnyRemain(argument => $"ERR Unsupported option {argument}");
        CommandException.ThrowIf(
            options.Has("NX") && (options.Has("XX") || options.Has("GT") || options.Has("LT")),
            "ERR NX and XX, GT or LT options at the same time are not compatible");
        CommandException.ThrowIf(
            options.Has("GT") && options.Has("LT"), "ERR GT and LT options at the same time are not compatible");
        return options.All;
    }
}
