using KvStore.Node.Sharding;
using KvStore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveScriptTests : SlotMoveTestBase
{
    [Fact]
    public async Task A_target_whose_script_cache_is_full_gets_the_slots_and_their_scripts()
    {
        await RunAsync(Source, "SET a 1", "SCRIPT LOAD \"return 1\"");
        var adding = await AddUntilAsync(response => response.Rows is not null);
        await RunAsync(Target, [.. Enumerable.Range(2, 1_024).Select(number => $"EVAL \"return {number}\" 0")]);

        // Setting the counter of the loaded scripts spares loading 512 MiB.
        await Target.Nodes.Leader.Services.GetRequiredService<MoveContext>().ExecuteAsync(
            (txn, _) => txn.OpenReservedRows(ElementRow.ScriptsId).Put((byte[])[2], "536870912"u8.ToArray()));
        Assert.Contains("too large", await Target.Primary.ExecuteAsync("SCRIPT LOAD \"return 0\""));

        await ResumeAsync(adding);

        Assert.Equal(
            ["$1 1", ":1"], await RunAsync(Target, "GET a", "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 a"));
    }
}
