using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>Tests the invariants that every command declaration must satisfy.</summary>
public sealed class CommandTableTests
{
    private const AclCategories KeyCategories = AclCategories.Keyspace | AclCategories.String | AclCategories.Bitmap
        | AclCategories.HyperLogLog | AclCategories.Hash | AclCategories.List | AclCategories.Set
        | AclCategories.SortedSet | AclCategories.Geo | AclCategories.Stream | AclCategories.Scripting
        | AclCategories.Transaction | AclCategories.Json | AclCategories.Search;

    private static IReadOnlyList<Command> Commands => BuiltInCommands.Table.All;

    private static IEnumerable<Command> LeafCommands => Commands.Where(command => command.Subcommands.Count == 0);

    [Fact]
    public void The_table_contains_the_declarations_of_every_handler_class()
    {
        var declared = typeof(BuiltInCommands).Assembly.GetTypes()
            .Concat(typeof(DataCommands).Assembly.GetTypes())
            .Concat(typeof(KvStore.Search.SearchCommands).Assembly.GetTypes())
            .Select(type => type.GetProperty("All"))
            .Where(property => property?.GetMethod?.IsStatic == true)
            .Where(property => property?.PropertyType.IsAssignableTo(typeof(IEnumerable<Command>)) == true)
            .SelectMany(property => (IEnumerable<Command>)property!.GetValue(null)!);

        Assert.Equal(
            declared.Select(command => command.Name).Order(), Commands.Select(command => command.Name).Order());
    }

    [Fact]
    public void Every_command_has_a_lower_case_name_and_is_found_in_any_case() => Assert.All(Commands, command =>
    {
        Assert.Equal(command.Name.ToLowerInvariant(), command.Name);
        Assert.Same(command, BuiltInCommands.Table.Find(Encoding.ASCII.GetBytes(command.Name.ToUpperInvariant())));
        Assert.Same(command, Commands[command.Id]);
        Assert.Null(UnsupportedCommands.FindAdvice(command.Name));
    });

    [Fact]
    public void A_table_rejects_duplicate_names()
    {
        Assert.Throws<ArgumentException>(() => new CommandTable([Declare("ping"), Declare("PING")]));

        static ConnectionCommand Declare(string name) =>
            new(name, arity: 1, CommandFlags.None, AclCategories.Connection, (_, _) => Reply.Ok);
    }

    // An ACL rule such as -@hash would miss a command that lacks its category.
    [Fact]
    public void Every_command_with_keys_is_in_a_category_for_its_data() => AssertNone(
        LeafCommands,
        command => (command.Keys.HasFixedKeys || command.Keys.HasFinder) && (command.Categories & KeyCategories) == 0);

    [Fact]
    public void Every_data_command_with_keys_is_either_a_write_or_read_only() => AssertNone(
        Commands.OfType<DataCommand>().Where(command => command.Keys.HasFixedKeys || command.Keys.HasFinder),
        command => command.Has(CommandFlags.Write) == command.Has(CommandFlags.ReadOnly));

    [Fact]
    public void Every_command_is_either_fast_or_slow() => AssertNone(
        Commands,
        command => command.Categories.HasFlag(AclCategories.Fast) == command.Categories.HasFlag(AclCategories.Slow));

    [Fact]
    public void The_arity_of_a_command_guarantees_its_first_key() => AssertNone(
        LeafCommands, command => command.Keys.HasFixedKeys && command.Keys.First >= Math.Abs(command.Arity));

    [Fact]
    public void A_read_only_command_never_needs_write_access() => AssertNone(
        Commands.Where(command => command.Has(CommandFlags.ReadOnly)),
        command => command.Keys.GetKeysWithAccess(CreateShortestRequest(command))
            .Any(key => key.Access.HasFlag(KeyAccess.Write)));

    [Fact]
    public void Subcommands_have_unique_lower_case_names_that_start_their_usage_lines() =>
        Assert.All(Commands, command =>
        {
            Assert.Distinct(command.Subcommands.Select(subcommand => subcommand.Name));
            foreach (var subcommand in command.Subcommands)
            {
                Assert.Equal(subcommand.Name.ToLowerInvariant(), subcommand.Name);
                Assert.True(
                    Math.Abs(subcommand.Arity) >= 2, $"{command.Name}|{subcommand.Name} must count both names.");
                Assert.All(
                    subcommand.Usage?.Split('\n') ?? [],
                    line => Assert.Equal(subcommand.Name.ToUpperInvariant(), line.Split(' ')[0]));
            }
        });

    private static void AssertNone(IEnumerable<Command> commands, Func<Command, bool> isViolation) =>
        Assert.Equal("", string.Join(' ', commands.Where(isViolation).Select(command => command.Name)));

    // Every argument is 1, which is valid both as a key and as a key count.
    private static Arguments CreateShortestRequest(Command command) =>
        Arguments.Create([.. Enumerable.Repeat<ReadOnlyMemory<byte>>("1"u8.ToArray(), Math.Abs(command.Arity))]);
}
