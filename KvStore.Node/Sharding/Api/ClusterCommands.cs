using System.Security.Cryptography;
using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Sharding;

/// <summary>
/// The commands of Redis Cluster. Each shard appears as a master at its primary endpoint, with its reader endpoint as
/// the only replica, so a failover changes nothing that a client can see. Without shards they all fail, which is how
/// clients tell.
/// </summary>
internal static class ClusterCommands
{
    private const CommandFlags Common = NoScript | Loading | Stale;
    private const int NodeIdBytes = 20;

    private static readonly string[] AdminSubcommands =
    [
        "addslots", "addslotsrange", "bumpepoch", "count-failure-reports", "delslots", "delslotsrange", "failover",
        "flushslots", "forget", "meet", "migration", "reset", "replicate", "saveconfig", "set-config-epoch", "setslot",
        "syncslots",
    ];

    private static readonly string[] Help =
    [
        "CLUSTER <subcommand> [<arg> ...]. Subcommands are:", "COUNTKEYSINSLOT <slot>", "GETKEYSINSLOT <slot> <count>",
        "INFO", "KEYSLOT <key>", "LINKS", "MYID", "MYSHARDID", "NODES", "REPLICAS <node-id>", "SHARDS", "SLOTS",
    ];

    private delegate Reply ShardHandler(ShardRouter router, RedisConnection connection, Arguments request);

    public static Command[] All { get; } =
    [
        new ConnectionCommand("readonly", arity: 1, Common | Fast, AclCategories.Connection, AcceptReadMode),
        new ConnectionCommand("readwrite", arity: 1, Common | Fast, AclCategories.Connection, AcceptReadMode),
        new AsyncCommand("cluster", arity: -1, Common, AclCategories.None,
        [
            Declare("info", arity: 2, (router, _, _) => Reply.Verbatim(FormatInfo(router))),
            Declare("keyslot", arity: 3, (_, _, request) => HashSlot.Of(request[2].Span)),
            Declare("links", arity: 2, (_, _, _) => Array.Empty<Reply>()),
            Declare("myid", arity: 2, (router, connection, _) => GetOwnId(GetShards(router), connection)),
            Declare("myshardid", arity: 2, (router, _, _) => GetId(router, router.Options.Name)),
            Declare("nodes", arity: 2, (router, connection, _) => Reply.Verbatim(FormatNodes(router, connection))),
            Declare("replicas", arity: 3, ListReplicas, AclCategories.Admin),
            Declare("shards", arity: 2, (router, _, _) => ListShards(router)),
            Declare("slaves", arity: 3, ListReplicas, AclCategories.Admin),
            Declare("slots", arity: 2, (router, _, _) => ListSlots(router)),
            new("countkeysinslot", arity: 3, AclCategories.None, usage: null, CountKeysAsync),
            new("getkeysinslot", arity: 4, AclCategories.None, usage: null, ListKeysAsync),
            new("slot-stats", AclCategories.None),
            .. AdminSubcommands.Select(name => new Subcommand<AsyncHandler>(name, AclCategories.Admin)),
        ])
        {
            Fallback = AsyncCommand.Sync(HandleOther),
        },
    ];

    private static Subcommand<AsyncHandler> Declare(
        string name, int arity, ShardHandler handler, AclCategories categories = AclCategories.None) => new(
        name,
        arity,
        categories,
        usage: null,
        AsyncCommand.Sync((connection, request) => handler(GetRouter(connection), connection, request)));

    private static ShardRouter GetRouter(RedisConnection connection) =>
        connection.Server.Shards ?? throw new CommandException("ERR This instance has cluster support disabled");

    // Redis's replicas need the client's consent to stale values. The reader endpoint has none, and always reads.
    private static Reply AcceptReadMode(RedisConnection connection, Arguments request)
    {
        _ = GetRouter(connection);
        return Reply.Ok;
    }

    private static Reply HandleOther(RedisConnection connection, Arguments request)
    {
        _ = GetRouter(connection);
        CommandException.ThrowIf(request.Count == 1, CommandException.DescribeWrongArity(request));
        var command = connection.Server.Commands.Get(request);
        command.ValidateSubcommand(request);
        return request.Is(1, "HELP"u8)
            ? Array.ConvertAll(Help, Reply.Status)
            : Reply.Error(
                $"ERR CLUSTER {command.FindSubcommand(request)!.Name.ToUpperInvariant()} is not supported: "
                + "kvstore shard moves the slots, and each shard elects its own leader");
    }

    // Every shard derives the same ID, which survives failovers and restores.
    private static string GetId(ShardRouter router, string shard) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes($"{router.Map?.Id} {shard}"))[..NodeIdBytes]);

    // A shard that has failed keeps its slots: its clients have nothing to do but to connect again.
    private static List<ListedShard> GetShards(ShardRouter router)
    {
        List<ListedShard> shards =
        [
            .. from shard in router.Addresses
               let isServed = router.Problem is null && router.FindFault(shard.Name) is null
               let ranges = isServed ? router.Map!.GetRanges(shard.Name) : []
               where ranges.Count > 0 || shard.Name == router.Options.Name
               let master = new ListedNode(GetId(router, shard.Name), shard.Host, shard.Port)
               let hasFailed = router.FailedShards.Contains(shard.Name)
               select new ListedShard(shard, [master], ranges, shard.Name == router.Options.Name, hasFailed),
        ];
        var addresses = shards.ConvertAll(shard => shard.Address);
        foreach (var (address, nodes, _, _, _) in shards)
        {
            if (router.Readers.Find(address.Name, addresses) is { } reader)
            {
                nodes.Add(new ListedNode(GetId(router, $"{address.Name} reader"), reader.IdnHost, reader.Port));
            }
        }

        return shards;
    }

    // Clients expect one node to be "myself", so the master stands for a reader endpoint that is not listed.
    private static string GetOwnId(List<ListedShard> shards, RedisConnection connection)
    {
        var own = shards.Single(shard => shard.IsSelf);
        return connection.IsReader ? own.Nodes[^1].Id : own.Master.Id;
    }

    private static string FormatInfo(ShardRouter router)
    {
        var shards = GetShards(router);
        var slotCount = shards.Sum(shard => shard.SlotCount);
        var failedCount = shards.Where(shard => shard.HasFailed).Sum(shard => shard.SlotCount);
        string[] lines =
        [
            // The state is this shard's. Clients that saw another's failure here would stop using the healthy shards.
            $"cluster_state:{(router.Problem is null ? "ok" : "fail")}",
            $"cluster_slots_assigned:{slotCount}",
            $"cluster_slots_ok:{slotCount - failedCount}",
            "cluster_slots_pfail:0",
            $"cluster_slots_fail:{failedCount}",
            $"cluster_known_nodes:{shards.Sum(shard => shard.Nodes.Count)}",
            $"cluster_size:{shards.Count(shard => shard.Ranges.Count > 0)}",
            $"cluster_current_epoch:{shards.Max(shard => shard.Epoch)}",
            $"cluster_my_epoch:{shards.Single(shard => shard.IsSelf).Epoch}",
            "cluster_stats_messages_sent:0",
            "cluster_stats_messages_received:0",
            "total_cluster_links_buffer_limit_exceeded:0",
        ];
        return string.Concat(lines.Select(line => $"{line}\r\n"));
    }

    private static string FormatNodes(ShardRouter router, RedisConnection connection)
    {
        var shards = GetShards(router);
        var ownId = GetOwnId(shards, connection);
        return string.Concat(from shard in shards from node in shard.Nodes select $"{Format(shard, node, ownId)}\n");
    }

    // The shards talk to each other over HTTP, so that port stands for the cluster bus.
    private static string Format(ListedShard shard, ListedNode node, string ownId)
    {
        var failure = shard.HasFailed ? ",fail" : "";
        var role = node == shard.Master ? $"master{failure} -" : $"slave{failure} {shard.Master.Id}";
        var link = shard.HasFailed ? "disconnected" : "connected";
        var slots = node == shard.Master ? string.Concat(shard.Ranges.Select(range => $" {range}")) : "";
        return $"{node.Id} {node.Host}:{node.Port}@{shard.Address.PeerUrl.Port} {(node.Id == ownId ? "myself," : "")}"
            + $"{role} 0 0 {shard.Epoch} {link}{slots}";
    }

    // This reply has no flags, so Redis leaves a failed replica out. A reader endpoint fails with its shard's leader.
    private static Reply ListSlots(ShardRouter router) => Reply.Array(
        from shard in GetShards(router)
        from range in shard.Ranges
        orderby range.First
        let nodes = shard.Nodes
            .Where(node => node == shard.Master || !shard.HasFailed)
            .Select(node => (Reply)new Reply[] { node.Host, node.Port, node.Id, Reply.Map() })
        select Reply.Array(new Reply[] { range.First, range.Last }.Concat(nodes)));

    private static Reply ListShards(ShardRouter router) => Reply.Array(
        from shard in GetShards(router)
        let slots = shard.Ranges.SelectMany(range => new Reply[] { range.First, range.Last })
        let nodes = shard.Nodes.Select(node => Reply.Map(
            "id", node.Id,
            "port", node.Port,
            "ip", node.Host,
            "endpoint", node.Host,
            "role", node == shard.Master ? "master" : "replica",
            "replication-offset", 0,
            "health", shard.HasFailed ? "fail" : "online"))
        select Reply.Map("slots", slots.ToArray(), "nodes", nodes.ToArray()));

    private static Reply ListReplicas(ShardRouter router, RedisConnection connection, Arguments request)
    {
        var id = request.GetExcerpt(2);
        var shards = GetShards(router);
        if (shards.Find(listed => listed.Nodes.Exists(node => node.Id == id)) is not { } shard)
        {
            return Reply.Error($"ERR Unknown node {id}");
        }

        return shard.Master.Id == id
            ? Reply.Array(shard.Nodes.Skip(1).Select(node => (Reply)Format(shard, node, GetOwnId(shards, connection))))
            : Reply.Error("ERR The specified node is not a master");
    }

    private static Task<Reply> CountKeysAsync(RedisConnection connection, Arguments request)
    {
        _ = GetRouter(connection);
        var slot = request.GetInteger(2);
        CommandException.ThrowIf(slot is < 0 or >= HashSlot.Count, "ERR Invalid slot");
        return connection.Reads.ReadAsync((txn, _) => FindKeys(txn, (int)slot).LongCount(), request);
    }

    private static Task<Reply> ListKeysAsync(RedisConnection connection, Arguments request)
    {
        _ = GetRouter(connection);
        var slot = request.GetInteger(2);
        var count = request.GetInteger(3);
        CommandException.ThrowIf(slot is < 0 or >= HashSlot.Count || count < 0, "ERR Invalid slot or number of keys");
        return connection.Reads.ReadAsync(List, request);

        Reply List(Transaction txn, Arguments request)
        {
            var keys = new List<Reply>();
            foreach (var key in FindKeys(txn, (int)slot).Take(int.CreateSaturating(count)))
            {
                txn.Budget.RemainingReadBytes -= ExecutionBudget.ElementOverheadBytes + key.Length;
                keys.Add(key.ToArray());
            }

            return keys.ToArray();
        }
    }

    // Keys are stored in their own order, which KEYS and the Data view need. So this reads all keys of the database.
    private static IEnumerable<ReadOnlyMemory<byte>> FindKeys(Transaction txn, int slot) =>
        txn.Catalog.Slots?.Owns(slot) == true
            ? txn.Keyspace.Search(txn.Keyspace.GetRange(), key => HashSlot.Of(key) == slot)
            : [];

    private sealed record ListedNode(string Id, string Host, int Port);

    private sealed record ListedShard(
        ShardAddress Address, List<ListedNode> Nodes, List<SlotRange> Ranges, bool IsSelf, bool HasFailed)
    {
        public ListedNode Master => Nodes[0];

        public int SlotCount => Ranges.Sum(range => range.Count);

        public long Epoch => Ranges.Count == 0 ? 0 : Ranges.Max(range => range.Epoch);
    }
}
