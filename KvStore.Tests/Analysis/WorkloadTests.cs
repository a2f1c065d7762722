using KvStore.Benchmarks;
using KvStore.Benchmarks.Stores;

namespace KvStore.Tests.Analysis;

/// <summary>Tests the requests of <c>--workloads</c>, and which responses count as throughput.</summary>
public class WorkloadTests
{
    private const string Set = "*3\r\n$3\r\nSET\r\n$13\r\nkey0000000007\r\n$2\r\n-1\r\n";
    private const string Wait = "*3\r\n$4\r\nWAIT\r\n$1\r\n3\r\n$4\r\n5000\r\n";

    [Fact]
    public void Only_a_request_that_writes_is_followed_by_WAIT()
    {
        var protocol = new RedisProtocol(SetOrPing, new ReplicaWait(3), new Random(1));

        Assert.Equal(Set + Wait, Encoding.ASCII.GetString(protocol.FormatRequest(7)));
        Assert.Equal("*1\r\n$4\r\nPING\r\n", Encoding.ASCII.GetString(protocol.FormatRequest(0)));
    }

    [Theory]
    [InlineData("+OK\r\n:3\r\n", true)]
    [InlineData(":0\r\n:5\r\n", true)]
    [InlineData("$6\r\n-a\r\n*0\r\n:3\r\n", true)]
    [InlineData("*2\r\n*2\r\n$1\r\na\r\n:-1\r\n$0\r\n\r\n:3\r\n", true)]
    [InlineData("+OK\r\n:2\r\n", false)]
    [InlineData("-ERR no\r\n:3\r\n", false)]
    [InlineData("+OK\r\n-ERR no\r\n", false)]
    [InlineData("$-1\r\n:3\r\n", false)]
    [InlineData("*0\r\n:3\r\n", false)]
    [InlineData("*2\r\n$-1\r\n$1\r\na\r\n:3\r\n", false)]
    public void An_error_missing_data_or_too_few_replicas_fails_a_request(string response, bool expectedSuccess)
    {
        var protocol = new RedisProtocol(SetOrPing, new ReplicaWait(3), new Random(1));
        var bytes = Encoding.ASCII.GetBytes(response);
        protocol.FormatRequest(7);

        for (var length = 1; length < bytes.Length; length++)
        {
            Assert.False(protocol.TryParseResponse(bytes.AsSpan(0, length), out _), $"Complete after {length} bytes.");
        }

        Assert.True(protocol.TryParseResponse(bytes, out var isSuccess));
        Assert.Equal(expectedSuccess, isSuccess);
    }

    [Fact]
    public void Every_workload_declares_whether_it_writes_and_how_many_commands_it_sends()
    {
        Assert.All(WorkloadCatalog.Create(keys: 100, valueBytes: 10), workload =>
        {
            var request = new RequestWriter(new Random(1));
            for (var index = 0; index < 200; index++)
            {
                workload.WritePipeline(request);
            }

            Assert.Equal(workload.HasWrites, request.HasWrite);
            Assert.Equal(200 * workload.PipelineDepth, request.CommandCount);
        });
    }

    [Fact]
    public void An_application_runs_only_if_it_is_named()
    {
        Assert.Empty(SelectApplications(rows: null));
        Assert.Equal(["celery"], SelectApplications("get,celery"));

        static IEnumerable<string> SelectApplications(string? rows)
        {
            var settings = new BenchSettings { Workloads = true, Rows = rows };
            return settings.GetWorkloads()
                .Where(workload => workload.Kind == WorkloadKind.Application && settings.IsSelected(workload.Id))
                .Select(workload => workload.Id);
        }
    }

    [Fact]
    public void Every_row_of_commands_has_a_small_input_and_then_a_large_one()
    {
        var workloads = new BenchSettings { Commands = true, Keys = 100 }.GetWorkloads();

        Assert.All(workloads.Chunk(2), pair =>
        {
            Assert.EndsWith(", small", pair[0].Title, StringComparison.Ordinal);
            Assert.Equal(pair[0].Title.Replace(", small", ", large", StringComparison.Ordinal), pair[1].Title);
        });
    }

    [Theory]
    [InlineData(2, 6, 3.0)]
    [InlineData(0, 6, null)]
    [InlineData(2, 0, null)]
    [InlineData(0, 0, null)]
    public void Growth_is_unknown_if_a_CPU_time_was_too_short_to_measure(int smallUs, int largeUs, double? expected)
    {
        using var redis = new RedisReplicationGroup("redis-server", "Redis", followers: 0);
        var workload = new Workload("get", "GET", _ => { });

        Assert.Equal(expected, CreateResult(largeUs).GetGrowth(CreateResult(smallUs), SystemRole.Redis));

        WorkloadResult CreateResult(double cpuUs)
        {
            var cell = new WorkloadCell(workload, new WorkloadSystem(SystemRole.Redis, redis));
            cell.Rounds.Add(new Measurement(1, 1, 1, 1) { Usage = new ResourceUsage(cpuUs, FollowersCpuUs: 0) });
            return new WorkloadResult(workload, [cell]);
        }
    }

    [Fact]
    public void Zipfian_keys_follow_the_power_law()
    {
        const int Keys = 1000;
        const int Samples = 200_000;
        var distribution = new ZipfianDistribution(Keys);
        var random = new Random(1);
        var counts = new int[Keys];
        for (var sample = 0; sample < Samples; sample++)
        {
            counts[distribution.Next(random)]++;
        }

        double[] weights = [.. Enumerable.Range(1, Keys).Select(rank => Math.Pow(rank, -0.99))];
        Assert.DoesNotContain(0, counts);
        Assert.All([1, 10, 100], top => Assert.Equal(
            weights.Take(top).Sum() / weights.Sum(),
            (double)counts.OrderDescending().Take(top).Sum() / Samples,
            tolerance: 0.03));
    }

    [Theory]
    [InlineData("+OK\r\n*2\r\n:1\r\n:3\r\n", true)]
    [InlineData("+OK\r\n*2\r\n:1\r\n:2\r\n", false)]
    public void WAITAOF_fails_a_request_with_too_few_replicas(string response, bool expectedSuccess)
    {
        var protocol = new RedisProtocol(SetOrPing, new ReplicaWait(3, IsAof: true), new Random(1));

        Assert.Contains("WAITAOF\r\n$1\r\n1\r\n$1\r\n3\r\n", Encoding.ASCII.GetString(protocol.FormatRequest(7)));
        Assert.True(protocol.TryParseResponse(Encoding.ASCII.GetBytes(response), out var isSuccess));
        Assert.Equal(expectedSuccess, isSuccess);
    }

    [Fact]
    public void A_wait_that_is_not_pipelined_follows_the_reply_once()
    {
        var protocol = new RedisProtocol(SetOrPing, new ReplicaWait(3, IsPipelined: false), new Random(1));

        Assert.Equal(Set, Encoding.ASCII.GetString(protocol.FormatRequest(7)));
        Assert.True(protocol.TryParseResponse(":1\r\n"u8, out var isSuccess) && isSuccess);
        Assert.Equal(Wait, Encoding.ASCII.GetString(protocol.FormatFollowUp()));
        Assert.True(protocol.TryParseResponse(":3\r\n"u8, out isSuccess) && isSuccess);
        Assert.True(protocol.FormatFollowUp().IsEmpty);
    }

    private static void SetOrPing(RequestWriter request, int key) => _ = key == 0
        ? request.Command("PING", 0)
        : request.WriteCommand("SET", 2).Name("key", key).Number(-1);
}
