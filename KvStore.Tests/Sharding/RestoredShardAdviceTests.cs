using System.Net;
using System.Text.Json.Nodes;
using KvStore.Node.Sharding;
using KvStore.Tests.Cli;
using KvStore.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>Provokes what restored and replaced shards wait for, and follows the advice.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class RestoredShardAdviceTests : ShardDisasterTestBase
{
    [Fact]
    public async Task Shards_of_two_histories_end_up_in_the_current_one_whichever_serves()
    {
        await BackUpAsync();
        var again = await RestoreAsync();
        await StartRestoredAsync(await RestoreAsync(), First, Second);
        await Second.WaitForAsync("SET a abandoned", "+OK");
        await BackUpAsync();
        var abandonedSecond = await RestoreAsync("shard2");
        var abandonedFirst = await SwapDataAsync(First, data: null);
        await StartRestoredAsync(again, First, Second);
        await Second.WaitForAsync("SET a new", "+OK");
        await BackUpAsync();
        var id = (await Second.GetMapAsync()).ClusterId;

        // A shard that serves surveys the others during a recovery.
        await StartOnAsync(Second, abandonedSecond);
        await First.Nodes.PostAdminAsync("/admin/shard/lost-slots");
        var survivor = First.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        await Eventually.IsTrueAsync("the advice", () => Task.FromResult(
            survivor.Problem?.Contains("Keep the directories of shard2, and restore it with the --cluster") == true));
        abandonedSecond = await StartOnAsync(Second, await RestoreAsync("shard2", "--cluster", id));
        await Second.WaitForAsync("GET a", "$3 new");

        await BackUpAsync();
        await StartOnAsync(Second, abandonedSecond);
        await StartOnAsync(First, await RestoreAsync("shard1"));
        await First.WaitForProblemAsync("restore all of them again");
        await StartRestoredAsync(await RestoreAsync(), First, Second);
        await Second.WaitForAsync("GET a", "$3 new");

        await BackUpAsync();
        var current = await SwapDataAsync(First, abandonedFirst);
        await StartOnAsync(Second, await RestoreAsync("shard2"));
        await First.RestartAsync(First, Second);
        await Second.WaitForProblemAsync("if the shards that serve have outdated data");
        await StartOnAsync(First, current);
        await Second.WaitForAsync("GET a", "$3 new");
        await First.WaitForAsync("GET c", "$3 old");
    }

    [Fact]
    public async Task A_shard_from_the_backups_of_a_rehearsal_does_not_have_production_stopped()
    {
        await BackUpAsync();
        var data = await RestoreAsync();
        TestShard[] rehearsal = [Create("shard1"), Create("shard2")];
        await Task.WhenAll(rehearsal.Select(shard => SwapDataAsync(shard, Path.Combine(data, shard.Name))));
        await TestShard.StartAllAsync(rehearsal);
        (await rehearsal[0].RunToolAsync("backup create", TestRun.Token)).AssertSuccess();
        await SetAsync(Second, "a", "new");
        await BackUpAsync();
        var maps = await Task.WhenAll(Second.GetMapAsync(), rehearsal[1].GetMapAsync());

        await StartOnAsync(Second, await RestoreAsync("shard2", "--cluster", maps[1].ClusterId));

        await Second.WaitForProblemAsync("restore shard2 with the --cluster that has run beside them");
        await StartOnAsync(Second, await RestoreAsync("shard2", "--cluster", maps[0].ClusterId));
        await Second.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task A_restored_shard_serves_once_its_addresses_lead_to_the_current_shards()
    {
        await BackUpAsync();
        await Second.Nodes.StopAllAsync();
        var successor = Create("shard2");
        await SwapDataAsync(successor, await RestoreAsync("shard2"));
        await successor.StartAsync(successor);
        await successor.WaitForProblemAsync("shard1 has no address. Add it to SHARDS");
        Assert.Contains("kvstore status", (await successor.Nodes.PostAdminAsync("/admin/shard/moves")).Text);
        await successor.RestartAsync(First, successor);
        await successor.WaitForProblemAsync("put their address in SHARDS on the nodes of shard1");
        await First.RestartAsync(First, successor);
        await successor.WaitForAsync("SET a new", "+OK");
        await BackUpAsync();

        await Task.WhenAll(First.RestartAsync(First, Second), Second.RestartAsync(First, Second));
        await First.WaitForAsync("GET a", "Stop them, and put their successors in SHARDS");
        await StartOnAsync(First, await RestoreAsync("shard1"));
        await First.WaitForProblemAsync("start the current shard2 there, or correct SHARDS");
        await Second.Nodes.StopAllAsync();
        Second.PeerUrl = First.Nodes.GetUrl("leader");
        await First.RestartAsync(First, Second);
        await First.WaitForProblemAsync("The address leads to shard1, or to another cluster. Correct SHARDS");
        await First.RestartAsync(First, successor);

        await First.WaitForAsync("GET c", "$3 old");
        await successor.WaitForAsync("GET a", "$3 new");
    }

    [Fact]
    public async Task The_only_shard_serves_its_restored_keys_after_a_recovery()
    {
        (await First.RunToolAsync("shard remove shard2", TestRun.Token)).AssertSuccess();
        await BackUpAsync();
        await SwapDataAsync(First, await RestoreAsync("shard1"));
        await First.RestartAsync(First);
        await First.WaitForProblemAsync("If there are none, run kvstore shard recover shard1");

        (await First.RunToolAsync("shard recover shard1 --accept-data-loss", TestRun.Token)).AssertSuccess();

        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET a"));
    }

    [Fact]
    public async Task A_recovery_that_has_failed_succeeds_when_it_is_run_as_the_errors_say()
    {
        const string Recover = "shard recover shard2 --accept-data-loss";
        var stub = new EndpointStub();
        await using var empty = new TestShard(
            "shard2", configure: services => services.AddSingleton<IStartupFilter>(stub));
        empty.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        await empty.StartAsync(First, empty);
        await empty.WaitForProblemAsync("does not find these nodes at its address for shard2");
        await empty.WaitForProblemAsync("put their address in SHARDS on the other shards");
        await Second.Nodes.StopAllAsync();
        await First.RestartAsync(First, empty);
        await empty.GetMapAsync();

        stub.Response = new("/admin/shard/lost-slots", HttpStatusCode.NoContent); // As if it were wiped once more.
        (await First.RunToolAsync(Recover, TestRun.Token)).AssertError(1, "Run the command again for the new plan");
        stub.Response = new("/admin/shard", HttpStatusCode.ServiceUnavailable); // As without a quorum.
        (await empty.RunToolAsync(Recover, TestRun.Token)).AssertError(1, "Pass another with --node");

        stub.Response = null;
        (await First.RunToolAsync(Recover, TestRun.Token)).AssertSuccess();
        await SetAsync(empty, "a", "new");
        Assert.Equal("$3 old", await First.Primary.ExecuteAsync("GET c"));
    }

    [Fact]
    public async Task A_recovery_includes_a_member_that_the_shard_learns_of_between_two_requests()
    {
        var stub = new EndpointStub();
        await using var empty = new TestShard(
            "shard2", configure: services => services.AddSingleton<IStartupFilter>(stub));
        empty.Nodes.Settings["BACKUP_URL"] = BackupUrl;
        await Second.Nodes.StopAllAsync();
        await empty.StartAsync(First, empty);
        await First.RestartAsync(First, empty);
        await empty.GetMapAsync();
        var current = await empty.Nodes.SendAdminAsync(empty.Nodes.Leader, HttpMethod.Get, "/admin/shard");
        var outdated = JsonNode.Parse(current.Text)!;
        Assert.Equal(1, outdated["members"]!.AsArray().RemoveAll(name => $"{name}" == "shard1"));
        stub.Response = new("/admin/shard", HttpStatusCode.OK, outdated.ToJsonString(), IsOnce: true);

        var recovery = await KvStoreCli.RunAsync(
            ["shard", "recover", "shard2", "--accept-data-loss", "--node", empty.Nodes.GetUrl("leader")],
            new() { ["CLUSTER_SECRET"] = TestShard.Secret },
            TestRun.Token);

        recovery.AssertSuccess();
        Assert.Null(stub.Response);
        await SetAsync(empty, "a", "new");
    }

    [Fact]
    public async Task Restored_shards_agree_on_the_members_when_an_interrupted_recovery_is_run_again()
    {
        var third = Create("shard3");
        await third.StartAsync(First, Second, third);
        await GetMembers(First).AddAsync(third.Name, third.Entry, TestRun.Token);
        await third.WaitForAsync("EVAL \"return 'joined'\" 0", "$6 joined");
        await BackUpAsync();
        var data = await RestoreAsync();
        await SwapDataAsync(third, Path.Combine(data, third.Name));
        await StartRestoredAsync(data, First, Second, third);

        // The third shard waits for one that never starts, and is lost after the others have made themselves known.
        await third.RestartAsync(First, Second, third, Create("shard4"));
        await First.WaitForProblemAsync("shard3 is new or restored");
        await Second.WaitForProblemAsync("shard3 is new or restored");
        await third.Nodes.StopAllAsync();
        await GetMembers(First).DeclareLostAsync(third.Name); // The command's first step.
        await First.WaitForProblemAsync("run any interrupted kvstore shard command again");

        (await First.RunToolAsync("shard recover shard3 --remove --accept-data-loss", TestRun.Token)).AssertSuccess();

        await First.WaitForAsync("GET c", "$3 old");
        await Second.WaitForAsync("GET a", "$3 old");
    }

    [Fact]
    public async Task After_a_restore_the_errors_lead_to_the_end_of_an_interrupted_removal()
    {
        var third = await AddThirdAsync();
        await SetAsync(First, "b", "old");
        await BackUpAsync();
        await third.Primary.DisposeAsync();
        await third.Nodes.StopAllAsync();
        await StartRestoredAsync(await RestoreAsync(), First, Second, third);
        await Task.WhenAll(First.WaitForProblemAsync("shard3"), Second.WaitForProblemAsync("shard3"));
        await GetMembers(First).DeclareLostAsync(third.Name); // The command's first step.
        await First.WaitForProblemAsync("run kvstore shard recover shard1");

        (await First.RunToolAsync("shard recover shard1", TestRun.Token)).AssertError(1, "name it too if it is lost");
        (await First.RunToolAsync("shard recover shard1 shard3", TestRun.Token)).AssertError(1, "pass --remove");
        (await First.RunToolAsync("shard recover shard1 shard3 --remove", TestRun.Token))
            .AssertError(1, "leave it out");
        (await First.RunToolAsync("shard recover shard3 --remove --accept-data-loss", TestRun.Token)).AssertSuccess();

        await First.WaitForAsync("GET b", "$3 old");
    }

    [Fact]
    public async Task A_restored_shard_serves_once_a_shard_that_has_missed_a_removal_reaches_the_others()
    {
        var third = await AddThirdAsync();
        await BackUpAsync();
        await SwapDataAsync(third, await RestoreAsync("shard3"));
        await GetMembers(First).AddAsync("shard4", Create("shard4").Entry, TestRun.Token);
        await Eventually.IsTrueAsync(
            "the new member", async () => (await Second.GetMapAsync()).MemberNames.Contains("shard4"));

        // Both reach the third shard, but not each other.
        await First.RestartAsync(First, Create("shard2"), third);
        await Second.RestartAsync(Create("shard1"), Second, third);
        await GetMembers(First).RemoveAsync("shard4", TestRun.Token);
        await third.RestartAsync(First, Second, third);
        await third.WaitForProblemAsync("shard2 has yet to record");
        await third.WaitForProblemAsync("make sure that they reach all other shards");

        await Second.RestartAsync(First, Second, third);

        await third.WaitForAsync("GET a", "$3 old");
    }

    private static Node.Sharding.MemberChanges GetMembers(TestShard shard) =>
        shard.Nodes.Leader.Services.GetRequiredService<SlotMover>().Members;

    // Returns where the old data is.
    private async Task<string> StartOnAsync(TestShard shard, string data)
    {
        var old = await SwapDataAsync(shard, data);
        await shard.RestartAsync(First, Second);
        return old;
    }

    private sealed record StubResponse(string Path, HttpStatusCode Status, string? Body = null, bool IsOnce = false);

    /// <summary>Answers the requests for one path in place of the node.</summary>
    private sealed class EndpointStub : IStartupFilter
    {
        public StubResponse? Response { get; set; }

        public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) =>
            app => next(app.Use(handle => context =>
            {
                if (Response is not { } response || context.Request.Path != response.Path)
                {
                    return handle(context);
                }

                if (response.IsOnce)
                {
                    // Shards poll through the primary endpoint. Only the tool comes directly.
                    if (context.Request.Headers.ContainsKey(ApiHeaders.Proxy))
                    {
                        return handle(context);
                    }

                    Response = null;
                }

                context.Response.StatusCode = (int)response.Status;
                return response.Body is null ? Task.CompletedTask : context.Response.WriteAsync(response.Body);
            }));
    }
}
