using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Node.Configuration;

/// <summary>The settings of a node that belongs to a shard.</summary>
/// <param name="Name"><c>SHARD</c>: the name of the node's own shard.</param>
/// <param name="Shards"><c>SHARDS</c>: all shards, including that one.</param>
/// <param name="InitialSlots">The slots of a new cluster, in order. Afterwards the stored map decides.</param>
internal sealed record ShardOptions(string Name, IReadOnlyList<ShardAddress> Shards, SlotRange[] InitialSlots)
{
    private const int MaxShards = 256;

    private const string Syntax = "a list of shards, each with the Redis address and the URL of its primary endpoint, "
        + "such as shard1=db1:6390 http://db1:8090,shard2=db2:6390 http://db2:8090";

    /// <summary>Whether <c>SHARDS</c> names the <see cref="InitialSlots"/>.</summary>
    public bool HasExplicitSlots { get; init; }

    /// <summary><c>READER_ADDRESS</c>: where clients reach this shard's reader endpoint; null if not set.</summary>
    public Uri? ReaderAddress { get; init; }

    /// <summary>Reads <c>SHARD</c>, <c>SHARDS</c> and <c>READER_ADDRESS</c>. Invalid values record errors.</summary>
    /// <returns>Null if neither of the first two is set, or if one of them is invalid.</returns>
    public static ShardOptions? Read(SettingsReader settings)
    {
        var name = settings.GetString("SHARD");
        var text = settings.GetString("SHARDS");
        if ((name ?? text) is null)
        {
            if (settings.GetString("READER_ADDRESS") is not null)
            {
                settings.AddError("READER_ADDRESS", "unset without SHARD and SHARDS: only shards list it for clients");
            }

            return null;
        }

        try
        {
            var options = Parse(name ?? "", text ?? "");
            if (options.Find(options.Name) is not null)
            {
                return options with { ReaderAddress = options.ReadReaderAddress(settings) };
            }

            settings.AddError("SHARD", $"a name in SHARDS: {string.Join(", ", options.Shards.Select(s => s.Name))}");
        }
        catch (FormatException e)
        {
            settings.AddError("SHARDS", $"{Syntax}. Here, {e.Message}");
        }

        return null;
    }

    /// <summary>Parses one entry of <c>SHARDS</c>; null if it is invalid.</summary>
    public static ShardAddress? TryParseAddress(string entry)
    {
        try
        {
            return entry is "" ? null : ParseEntry(entry, slots: []);
        }
        catch (FormatException)
        {
            return null;
        }
    }

    /// <summary>Parses <c>host:port</c>; null unless that is an address to which clients can be sent.</summary>
    public static Uri? TryParseRedisAddress(string? text) =>
        Uri.TryCreate($"tcp://{text}", UriKind.Absolute, out var address)
        && address is { Port: > 0, PathAndQuery: "/", UserInfo: "" }
        && IsReachable(address)
            ? address
            : null;

    /// <summary>Returns the address of a shard, or null if <c>SHARDS</c> does not name it.</summary>
    public ShardAddress? Find(string name) => Shards.FirstOrDefault(shard => shard.Name == name);

    private Uri? ReadReaderAddress(SettingsReader settings)
    {
        if (settings.GetString("READER_ADDRESS") is not { } text)
        {
            return null;
        }

        var address = TryParseRedisAddress(text);
        if (address is null)
        {
            settings.AddError(
                "READER_ADDRESS",
                "the host and the port at which Redis clients reach this shard's reader endpoint, such as db1:6391");
        }
        else if (Shards.FirstOrDefault(shard => shard.IsAt(address)) is { } owner)
        {
            settings.AddError("READER_ADDRESS", $"another address than that of the primary endpoint of {owner.Name}");
        }

        return address;
    }

    private static ShardOptions Parse(string name, string text)
    {
        var entries = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        Require(entries.Length is >= 1 and <= MaxShards, $"there are not 1 to {MaxShards} shards");
        var slots = new List<SlotRange>();
        var shards = Array.ConvertAll(entries, entry => ParseEntry(entry, slots));

        // Clients take two shards with one address for one node.
        RequireDistinct(shards.Select(shard => shard.Name));
        RequireDistinct(shards.Select(shard => shard.RedisAddress));
        RequireDistinct(shards.Select(shard => shard.Url));
        RequireDistinct(shards.Select(shard => $"{shard.PeerUrl}"));

        SlotRange[] ranges = slots is [] ? DivideEvenly(shards) : [.. slots.OrderBy(range => range.First)];
        var withoutSlots = Array.Find(shards, shard => !Array.Exists(ranges, range => range.Shard == shard.Name));
        Require(withoutSlots is null, $"{withoutSlots?.Name} has no slots. Give slots to every shard, or to none");
        var error = SlotMap.FindError(ranges);
        Require(error is null, $"{error}. Give each slot from 0 to {HashSlot.Count - 1} to one shard");
        return new ShardOptions(name, shards, ranges) { HasExplicitSlots = slots is not [] };
    }

    // NAME=HOST:PORT URL [PEER_URL] [FIRST-LAST ...]
    private static ShardAddress ParseEntry(string entry, List<SlotRange> slots)
    {
        var parts = entry.Split('=', 2, StringSplitOptions.TrimEntries);
        var name = parts[0];
        Require(parts.Length == 2 && NodeAddress.IsValidId(name), $"'{entry}' does not start with a name and '='");
        var fields = parts[1].Split(default(char[]), StringSplitOptions.RemoveEmptyEntries);

        var redis = TryParseRedisAddress(fields.FirstOrDefault());
        Require(redis is not null, $"{name} lacks the host and the port at which Redis clients reach it");
        var url = NodeAddress.ParseUrl(fields.ElementAtOrDefault(1));
        Require(url is not null && IsReachable(url), $"{name} lacks the URL at which HTTP clients reach it");
        var peerUrl = NodeAddress.ParseUrl(fields.ElementAtOrDefault(2));
        slots.AddRange(fields.Skip(peerUrl is null ? 2 : 3).Select(field => ParseRange(name, field)));
        var origin = url!.GetLeftPart(UriPartial.Authority);
        return new ShardAddress(name, redis!.IdnHost, redis.Port, origin, peerUrl ?? url);
    }

    // Some clients replace a missing host with localhost, and then reach the wrong machine.
    private static bool IsReachable(Uri address) => address.IdnHost is not ("" or "0.0.0.0" or "::");

    private static SlotRange ParseRange(string shard, string text) => SlotRange.TryParse(text, shard)
        ?? throw new FormatException($"'{text}' of {shard} is not a range of slots within 0-{HashSlot.Count - 1}");

    // The same ranges as those of redis-cli --cluster create.
    private static SlotRange[] DivideEvenly(ShardAddress[] shards)
    {
        return [.. shards.Select((shard, i) => new SlotRange(GetStart(i), GetStart(i + 1) - 1, shard.Name))];

        int GetStart(int index) => (int)Math.Round((double)index * HashSlot.Count / shards.Length);
    }

    private static void RequireDistinct(IEnumerable<string> values)
    {
        var repeated = values.CountBy(value => value).FirstOrDefault(pair => pair.Value > 1).Key;
        Require(repeated is null, $"two shards have {repeated}");
    }

    private static void Require(bool condition, string error)
    {
        if (!condition)
        {
            throw new FormatException(error);
        }
    }
}
