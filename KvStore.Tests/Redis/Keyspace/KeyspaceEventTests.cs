using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>Tests which keyspace events a log entry records.</summary>
public sealed class KeyspaceEventTests
{
    // The write commands that have no events of their own in Redis either.
    private static readonly string[] SilentCommands =
    [
        "flushall", "flushdb", "swapdb", "xack", "xnack", "xcfgset", "xidmprecord", "script", "function",
        "ft.create", "ft.alter", "ft.aliasadd", "ft.aliasupdate", "ft.aliasdel",
    ];

    [Theory]
    [MemberData(nameof(KeyspaceEventTables.All), MemberType = typeof(KeyspaceEventTables))]
    [MemberData(nameof(KeyspaceEventTables.Later), MemberType = typeof(KeyspaceEventTables))]
    public void Commands_have_these_events(string subject, string setting, string table)
    {
        using var store = new CommandHarness();
        store.SetKeyspaceEvents(setting);
        foreach (var (steps, expected) in KeyspaceEventTables.Parse(table))
        {
            Run(store, steps);

            var row = $"{subject}: {string.Join("; ", steps)}";
            Assert.Equal($"{row} → {expected}", $"{row} → {store.DequeueEvents()}");
        }
    }

    [Fact]
    public void Every_write_command_has_a_row_with_events()
    {
        var words = KeyspaceEventTables.All
            .Concat(KeyspaceEventTables.Later)
            .SelectMany(row => KeyspaceEventTables.Parse(row.Data.Item3))
            .Where(row => row is { Steps.Length: 1, Events.Length: > 0 })
            .SelectMany(row => row.Steps[0].Split(' ', '\''));
        var writes = BuiltInCommands.Table.All
            .OfType<DataCommand>()
            .Where(command => command.IsWrite && !command.Categories.HasFlag(AclCategories.Scripting));

        Assert.Empty(writes
            .Select(command => command.Name)
            .Except(SilentCommands)
            .Except(words.Select(word => word.ToLowerInvariant())));
    }

    [Fact]
    public void A_hash_whose_fields_have_all_expired_ends_once_before_it_is_written_again()
    {
        using var store = new CommandHarness();
        store.Run("HSETEX", "h", "PX", "50", "FIELDS", "1", "a", "1");
        store.SetKeyspaceEvents("EAn");

        Run(store, ["(wait)", "HSET h b 1", "(sweep)"]);

        Assert.Equal("hexpired h, del h, new h, hset h", store.DequeueEvents());
        Assert.Equal("*2 $1 b $1 1", store.Run("HGETALL", "h"));
    }

    [Fact]
    public void Sweeping_a_flushed_database_has_no_events()
    {
        using var store = new CommandHarness();
        Run(store, ["SET kept 1", "SELECT 1", "SET a 1", "SET b 1 PX 50", "FLUSHDB", "(wait)"]);
        store.SetKeyspaceEvents("EA");
        var rowCount = store.CountRows();

        store.SweepExpired();

        Assert.True(store.CountRows() < rowCount);
        Assert.Equal("", store.DequeueEvents());
    }

    [Fact]
    public void Events_are_off_by_default_and_the_setting_survives_a_flush_a_swap_and_a_restart()
    {
        using var store = new CommandHarness();
        store.Run("SET", "a", "1");
        Assert.True(store.LastEntry!.Events.IsEmpty);

        store.SetKeyspaceEvents("E$");
        Assert.False(store.LastEntry!.AffectsUnlistedKeys);
        Run(store, ["SWAPDB 0 1", "FLUSHALL"]);
        store.Reopen();
        store.Run("SET", "a", "1");

        Assert.Equal("set a", store.DequeueEvents());
    }

    [Fact]
    public void A_command_that_was_executed_under_another_setting_is_executed_again()
    {
        using var store = new CommandHarness();
        var txn = store.Prepare("SET", "a", "1");

        store.SetKeyspaceEvents("KEA");

        Assert.False(txn.Validate(store.NowMs));
    }

    [Theory]
    [InlineData("", "")]
    [InlineData("EKA", "AKE")]
    [InlineData("EKgg", "gKE")]
    [InlineData("g$lshzxetd", "g$lshzxetd")]
    [InlineData("adtexzhsl$g", "A")]
    [InlineData("nocmKgda", "gdanocKm")]
    [InlineData("VITSmEKAnoc", "AKEmSTIV")]
    public void The_setting_has_the_canonical_form_of_Redis(string letters, string canonical) =>
        Assert.Equal(canonical, KeyspaceEventSetting.Format(KeyspaceEventSetting.Parse(letters)!.Value));

    private static void Run(CommandHarness store, string[] steps)
    {
        if (steps is ["MULTI", .. var queued, "EXEC"])
        {
            store.ExecuteTransaction(queued.Select(RedisClient.SplitArguments));
            return;
        }

        foreach (var step in steps)
        {
            switch (step)
            {
                case "(wait)":
                    store.NowMs += 100;
                    break;
                case "(sweep)":
                    store.SweepExpired();
                    break;
                default:
                    store.Run(RedisClient.SplitArguments(step));
                    break;
            }
        }
    }
}
