using KvStore.Node.Sharding;
using KvStore.Tests.Cli;

namespace KvStore.Tests.Sharding;

/// <summary>Provokes the errors of the endpoints that move slots and change members, and follows the advice.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class MoveAdviceTests : SlotMoveTestBase
{
    private const string MoveA = "POST moves?target=shard2&slots=15495";

    private readonly TemporaryFolder _folder = new();

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task Refused_changes_of_members_are_corrected_as_the_errors_say()
    {
        var add = $"POST members?address={Target.Entry}";
        await RunAsync(Source, "SET a 1");
        await AssertRefusedAsync(Source, MoveA, "add it with kvstore shard add");
        await AssertRefusedAsync(Target, add, "Ask a shard that is a member");
        await AssertRefusedAsync(Source, "POST members?address=shard2", "must be an entry of SHARDS");
        await AssertRefusedAsync(Source, add.Replace(Target.Url, Source.Url), "Correct SHARDS on its nodes");
        (await AddAsync()).AssertSuccess();

        await AssertRefusedAsync(Source, "POST lost-members", "must be that of a shard");
        await AssertRefusedAsync(Target, "POST lost-members?name=shard2", "Ask the shards that remain");
        await AssertRefusedAsync(Source, "POST lost-members?name=shard2", "Run kvstore shard remove shard2");
        await AssertRefusedAsync(Source, "DELETE members/shard2", "Run kvstore shard remove");
        (await Source.RunToolAsync("shard remove shard2", TestRun.Token)).AssertSuccess();

        await Target.WaitForAsync("DBSIZE", "Connect to another shard");
        Assert.Equal([":1"], await RunAsync(Source, "DBSIZE"));
        await AssertRefusedAsync(Target, add, "Ask a shard that is a member");
        Assert.Empty((await SendAsync(Source, add)).Text);
        (await Source.RunToolAsync("shard convert", TestRun.Token))
            .AssertError(1, "To add a shard, run kvstore shard add");
        (await AddAsync()).AssertSuccess();
        Assert.Equal(["$1 1"], await RunAsync(Target, "GET a"));
    }

    [Fact]
    public async Task What_a_handover_stands_in_the_way_of_succeeds_after_it()
    {
        const string MoveB = "POST moves?target=shard2&slots=3300";
        Source.Nodes.Settings["BACKUP_URL"] = _folder.Path;
        Target.Nodes.Settings["BACKUP_URL"] = _folder.Path;
        await Task.WhenAll(Source.RestartAsync(Source), Target.RestartAsync(Source, Target));
        await RunAsync(Source, "SET a 1", "SET b 2");
        var before = await BackUpAsync(Source);
        var adding = await AddUntilAsync(response => response.IsHandedOver);
        var during = await BackUpAsync(Source);

        await AssertRefusedAsync(Source, MoveB, "Wait until that has ended");
        (await Source.RunToolAsync("shard cancel", TestRun.Token)).AssertError(1, "kvstore shard remove");
        await ResumeAsync(adding);

        foreach (var (shard, index) in new[] { (Source, before), (Target, await BackUpAsync(Target)) })
        {
            await RunAsync(Target, "DEL a");
            Assert.Contains("shard1 before the handover", (await RestoreKeysAsync(Source, during)).Error);
            await RestoreKeysAsync(shard, index);
            Assert.Equal(["$1 1"], await RunAsync(Target, "GET a"));
        }

        await AssertRefusedAsync(Source, MoveA, "Name slots that shard1 owns");
        (await SendAsync(Source, MoveB)).AssertOk();
        await Target.WaitForAsync("GET b", "$1 2");
        (await Source.RunToolAsync("shard remove shard2", TestRun.Token)).AssertSuccess();
        Assert.Equal(["$1 1", "$1 2"], await RunAsync(Source, "GET a", "GET b"));
    }

    [Fact]
    public async Task A_move_to_a_shard_that_is_giving_slots_away_succeeds_later()
    {
        await RunAsync(Source, "SET a 1", "SET b 2");
        (await AddAsync()).AssertSuccess();
        OnSending = _ => throw new MoveException("The link is down.");
        (await SendAsync(Target, "POST moves?target=shard1&slots=15495")).AssertOk();

        (await SendAsync(Source, "POST moves?target=shard2&slots=3300")).AssertOk();

        await Eventually.IsTrueAsync(
            "the refusal", async () => (await Source.GetMapAsync()).CancelReason.Contains("Try again later"));
        OnSending = _ => { };
        await Eventually.IsTrueAsync("the other move's end", async () => (await Target.GetMapAsync()).Move is null);
        (await SendAsync(Source, "POST moves?target=shard2&slots=3300")).AssertOk();
        await Target.WaitForAsync("GET b", "$1 2");
        Assert.Equal(["$1 1"], await RunAsync(Source, "GET a"));
    }

    private static Task<ApiResponse> SendAsync(TestShard shard, string request)
    {
        var parts = request.Split(' ', 2);
        return shard.Nodes.Client.RequestAsync(new(parts[0]), $"/admin/shard/{parts[1]}", secret: TestShard.Secret);
    }

    private static async Task AssertRefusedAsync(TestShard shard, string request, string advice) =>
        Assert.Contains(advice, (await SendAsync(shard, request)).Json.GetString("detail"));

    // Returns an index that the backups have.
    private static async Task<long> BackUpAsync(TestShard shard)
    {
        (await shard.RunToolAsync("backup create")).AssertSuccess();
        var list = await shard.RunToolAsync(
            $"backup list --json --url {shard.Nodes.Settings["BACKUP_URL"]}/{shard.Name}");
        return list.AssertSuccess().Json.GetArray("clusters")[0].GetArray("ranges")[^1].GetInt64("last_index");
    }

    private async Task<CliResult> RestoreKeysAsync(TestShard shard, long index) =>
        (await shard.RunToolAsync($"backup restore-keys --url {_folder.Path}/{shard.Name} --index {index}"))
        .AssertSuccess();
}
