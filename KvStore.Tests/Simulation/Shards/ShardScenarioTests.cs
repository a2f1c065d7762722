using System.Net;
using Google.Protobuf;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Sharding;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Tests single steps of a simulated shard that has half of the slots. The other shard is down.</summary>
public sealed class ShardScenarioTests
{
    private const string Shards = "shard1=shard1:1 http://shard1,shard2=shard2:1 http://shard2";

    private static readonly SlotSet OtherSlots = SlotSet.Parse("8192-16383");

    private readonly Scenario _cluster = new(nodeCount: 3);
    private readonly SimulatedTasks _tasks;
    private readonly MoveContext _leader;
    private readonly SlotMap _map;

    public ShardScenarioTests()
    {
        _cluster.World.Oracle.Committed += (_, _, _) => { }; // Only then does the oracle expect moved rows.
        _tasks = new SimulatedTasks(_cluster.World.Time, isAlive: () => true);
        _leader = CreateContext("leader");
        _map = new SlotMap("map", "shard1", [new(0, 8_191, "shard1"), new(8_192, 16_383, "shard2")])
        {
            ConfirmedBy = _leader.ClusterId,
            Members = [new("shard1", ""), new("shard2", "")],
        };
        _cluster.World.Leader!.Propose(
            new(key: default, arrivedAt: 0) { Execute = txn => txn.TryAssignSlots(_map) }, _ => { });
        _cluster.Wait(1);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_follower_suspects_a_rollback_until_it_has_once_agreed_with_the_other_shard(bool hasAgreed)
    {
        var context = CreateContext("follower1");
        var variables = new Dictionary<string, string> { ["SHARD"] = "shard1", ["SHARDS"] = Shards };
        var options = ShardOptions.Read(new SettingsReader(variables.GetValueOrDefault))!;
        var router = new ShardRouter(options, context.Replica.Store, context.Loop, _tasks);
        var other = _map with { Self = "shard2", ConfirmedBy = "other" };
        var answer = hasAgreed ? other : null;
        using var monitor = new ShardMonitor(router, new(context), context, PollAsync, _tasks, context.Log);
        _tasks.Schedule(TimeSpan.Zero, () => _ = monitor.RunAsync(CancellationToken.None));
        _cluster.WaitUntil(() => router.FirstCheck.IsCompleted);

        answer = other with { Ranges = [new(0, 16_383, "shard2", Epoch: 9)] };
        _cluster.Wait(12);

        Assert.Equal(answer, monitor.Polls[1].Map);
        Assert.Equal(!hasAgreed, router.Setup.IsDisputed);

        Task<ShardInfo> PollAsync(Uri url, CancellationToken cancellationToken) => url.Host == answer?.Self
            ? Task.FromResult(new ShardInfo(url.Host, "other", "map", [], context.Peers, "", url, 0, 0, null, [])
            {
                MapBase64 = answer.ToBytes().ToByteArray(),
            })
            : throw new NodeException("No answer.");
    }

    [Theory]
    [InlineData(null, true)]
    [InlineData(HttpStatusCode.ServiceUnavailable, true)]
    [InlineData(HttpStatusCode.BadGateway, true)]
    [InlineData(HttpStatusCode.Unauthorized, false)]
    public void Only_a_shard_that_stays_unreachable_has_failed(HttpStatusCode? status, bool hasFailed)
    {
        var variables = new Dictionary<string, string> { ["SHARD"] = "shard1", ["SHARDS"] = Shards };
        var options = ShardOptions.Read(new SettingsReader(variables.GetValueOrDefault))!;
        var router = new ShardRouter(options, _leader.Replica.Store, _leader.Loop, _tasks);
        var answers = false;
        using var monitor = new ShardMonitor(router, new(_leader), _leader, PollAsync, _tasks, _leader.Log);
        _tasks.Schedule(TimeSpan.Zero, () => _ = monitor.RunAsync(CancellationToken.None));

        // Two slow failovers do not add up.
        for (var i = 0; i < 2; i++)
        {
            _cluster.Wait(12);
            Assert.Empty(router.FailedShards);
            answers = true;
            _cluster.Wait(3);
            answers = false;
        }

        _cluster.Wait(20);

        Assert.Equal(hasFailed ? ["shard2"] : [], router.FailedShards);

        Task<ShardInfo> PollAsync(Uri url, CancellationToken cancellationToken) => answers && url.Host == "shard2"
            ? Task.FromResult(new ShardInfo(url.Host, "other", "map", [], _leader.Peers, "", url, 0, 0, null, []))
            : throw new NodeException("No answer.") { StatusCode = status };
    }

    [Fact]
    public void A_serving_shard_acts_on_a_consent_from_long_ago()
    {
        var map = _map.WithLost("shard2") with { AcceptedLoss = OtherSlots, AcceptedAtMs = 1 };
        Assert.Null(Run(() => _leader.UpdateAsync(_ => map)));

        Assert.Null(Run(() => new MapConfirmation(_leader).RunAsync(map, CancellationToken.None)));

        Assert.Equal("shard1", _leader.LatestMap!.GetOwner(16_383));
    }

    [Theory]
    [InlineData(MovePhase.Importing, MovePhase.TakingOver, true)]
    [InlineData(MovePhase.TakingOver, MovePhase.Importing, false)]
    public void The_phase_before_a_write_decides_whether_moved_rows_leave_room_for_clients(
        MovePhase before, MovePhase after, bool isRefused)
    {
        var move = new SlotMove("move", "shard2", "shard1", OtherSlots, Epoch: 9, before);
        Assert.Null(Run(() => _leader.UpdateAsync(map => map with { Move = move })));
        _cluster.World.Machines.ForEach(machine => machine.Disk.Volume = SimulatedVolume.Large.Fill(30_000));
        _cluster.Wait(3);
        var quota = _leader.Replica.Quota;
        Assert.InRange(quota.GetHeadroomBytes(), 1_000, quota.ClientReserveBytes);
        var rows = new SlotRows { Keys = { new MovedKey { Key = ByteString.CopyFromUtf8("a") } } };

        var failure = Run(() => _leader.StepAsync(move, (txn, map) =>
        {
            txn.Growth.HasAddedData = true;
            txn.Import(rows, map with { Move = move with { Phase = after } }, isRepeated: false);
        }));

        Assert.Equal(isRefused ? true : null, failure?.IsOutOfSpace);
    }

    [Theory]
    [InlineData("a", "b", false, 0)] // Two restores of the same backups.
    [InlineData("a", "a", true, 0)] // Each has declared the other lost.
    [InlineData("a", "a b", false, 1)] // The later one has no slots yet.
    public void Restored_shards_without_a_common_member_do_not_both_start(
        string firstHistory, string secondHistory, bool isSecondLost, int expectedStarts)
    {
        var restored = _map with { ConfirmedBy = "", Ranges = [new(0, 16_383, "shard1")] };
        var first = isSecondLost ? restored.WithLost("shard2") : restored with { Members = [new("shard1", "")] };
        SlotMap[] maps =
        [
            first with { PendingFor = "first", Generations = firstHistory.Split(' ') },
            (restored with { Self = "shard2", PendingFor = "second", Generations = secondHistory.Split(' ') })
                .WithLost("shard1"),
        ];
        var context = _leader with
        {
            ConfiguredShards = ["shard1", "shard2"],
            Send = (request, _) =>
                Task.FromResult(new ShardResponse { Map = maps.Single(map => map.Self == request.Receiver).ToBytes() }),
        };

        var starts = maps.Count(map => Run(() => ShardSurvey.RunAsync(context, map, CancellationToken.None)) is null);

        Assert.Equal(expectedStarts, starts);
    }

    private MoveContext CreateContext(string node)
    {
        var world = _cluster.World;
        var machine = world.GetMachine(node);
        return new("shard1", machine.Replica!, world.Options.Limits, Send, (_, _) => { }, _tasks, new(1), machine);

        static Task<ShardResponse> Send(ShardRequest request, CancellationToken cancellationToken) =>
            request.Receiver == "shard1"
                ? Task.FromResult(new ShardResponse { Map = request.Map })
                : throw new MoveException("No answer.");
    }

    private MoveException? Run(Func<Task> step)
    {
        Task? running = null;
        _tasks.Schedule(TimeSpan.Zero, () => running = step());
        _cluster.WaitUntil(() => running is { IsCompleted: true });
        return running!.Exception is { } failure ? Assert.IsType<MoveException>(failure.InnerException) : null;
    }
}
