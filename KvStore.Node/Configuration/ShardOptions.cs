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

    /// <summary>Reads <c>SHARD</c> and <c>SHARDS</c>. Invalid values record errors.</summary>
    /// <returns>Null if neither is set, or if one is invalid.</returns>
    public static ShardOptions? Read(SettingsReader settings)
    {
        var name = settings.GetString("SHARD");
        var text = settings.GetString("SHARDS");
        if ((name ?? text) is null)
        {
            return null;
        }

        try
        {
            var options = Parse(name ?? "", text ?? "");
            if (options.Find(options.Name) is not null)
            {
                return options;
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

    /// <summary>Returns the address of a shard, or null if <c>SHARDS</c> does not name it.</summary>
    public ShardAddress? Find(string name) => Shards.FirstOrDefault(shard => shard.Name == name);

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

        // Some clients replace a missing host with localhost, and then reach the wrong machine.
        var isAddress = Uri.TryCreate($"tcp://{fields.FirstOrDefault()}", UriKind.Absolute, out var redis)
            && redis is { Port: > 0, PathAndQuery: "/", UserInfo: "" }
            && IsReachable(redis);
        Require(isAddress, $"{name} lacks the host and the port at which Redis clients reach it");
        var url = NodeAddress.ParseUrl(fields.ElementAtOrDefault(1));
        Require(url is not null && IsReachable(url), $"{name} lacks the URL at which HTTP clients reach it");
        var peerUrl = NodeAddress.ParseUrl(fields.ElementAtOrDefault(2));
        slots.AddRange(fields.Skip(peerUrl is null ? 2 : 3).Select(field => ParseRange(name, field)));
        var origin = url!.GetLeftPart(UriPartial.Authority);
        return new ShardAddress(name, redis!.IdnHost, redis.Port, origin, peerUrl ?? url);

        static bool IsReachable(Uri address) => address.IdnHost is not ("" or "0.0.0.0" or "::");
    }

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
