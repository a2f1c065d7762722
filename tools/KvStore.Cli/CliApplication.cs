using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using KvStore.Cli.Commands;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli;

/// <summary>
/// The entry point of <c>kvstore</c>: parses the arguments, runs the command, and turns failures into messages and exit
/// codes. All process state comes in through <see cref="CliContext"/>, so tests can run the tool in process.
/// </summary>
internal static class CliApplication
{
    /// <summary>Runs one command line. Never throws.</summary>
    /// <param name="cancellationToken">Canceled by the first Ctrl+C or SIGTERM.</param>
    public static async Task<ExitCode> RunAsync(string[] args, CliContext context, CancellationToken cancellationToken)
    {
        try
        {
            // Response files are disabled, so an argument that starts with @ is taken literally.
            var parserConfiguration = new ParserConfiguration { ResponseFileTokenReplacer = null };
            var parseResult = CreateRootCommand(context).Parse(args, parserConfiguration);
            if (parseResult.Action is ParseErrorAction)
            {
                ReportUsageError(parseResult, context);
                return ExitCode.Usage;
            }

            var configuration = new InvocationConfiguration
            {
                Output = context.Output,
                Error = context.Error,
                EnableDefaultExceptionHandler = false,
                ProcessTerminationTimeout = null, // Program.cs handles signals.
            };
            return (ExitCode)await parseResult.InvokeAsync(configuration, cancellationToken);
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            await context.Error.WriteLineAsync("Interrupted.", CancellationToken.None);
            return ExitCode.Interrupted;
        }
        catch (SettingsException e)
        {
            context.WriteErrors(e.Errors);
            return ExitCode.Usage;
        }
        catch (Exception e)
        {
            var isExpected = e is CliException or NodeException or StorageException or IOException
                or UnauthorizedAccessException;
            context.WriteErrors(isExpected ? e.Message : $"Unexpected {e.GetType().Name}: {e.Message}");
            return ExitCode.Failure;
        }
    }

    // A RootCommand would take its name from the executable, which is KvStore.Cli rather than kvstore.
    private static CliCommand CreateRootCommand(CliContext context)
    {
        var member = new CliCommand("member", "List, add, promote, demote or remove the nodes of a cluster.")
        {
            Epilog = """
                Examples:
                  kvstore member list
                  kvstore member add db4 http://db4:8000 --wait
                  kvstore member remove db1
                """,
            Subcommands =
            {
                new MemberListCommand(context),
                new MemberAddCommand(context),
                MemberRoleCommand.CreatePromote(context),
                MemberRoleCommand.CreateDemote(context),
                new MemberRemoveCommand(context),
                new MemberSyncCommand(context),
                new MemberWaitToStopCommand(context),
            },
        };

        var snapshot = new CliCommand("snapshot", "Save a cluster's data to a file, or restore it from one.")
        {
            Epilog = """
                Examples:
                  kvstore snapshot save backup.snap
                  kvstore snapshot restore backup.snap --data data/leader
                """,
            Subcommands = { new SnapshotSaveCommand(context), new SnapshotRestoreCommand(context) },
        };

        var backup = new CliCommand("backup", "Inspect the backups, or restore keys or a whole cluster from them.")
        {
            Epilog = """
                Examples:
                  kvstore backup list --url s3://bucket/shop
                  kvstore backup log --flushes
                  kvstore backup restore-keys --index 48210
                  kvstore backup restore --time 2026-03-01T09:30:00Z --data data/leader
                """,
            Subcommands =
            {
                new BackupListCommand(context), new BackupLogCommand(context), new BackupVerifyCommand(context),
                new BackupRestoreKeysCommand(context), new BackupRestoreCommand(context),
                new BackupCreateCommand(context),
            },
        };

        var eviction = new CliCommand("eviction", "Show or set the size limits and eviction policies of databases.")
        {
            Epilog = """
                Examples:
                  kvstore eviction show
                  kvstore eviction set --db 1 --maxmemory 512mb --policy allkeys-lru
                """,
            Subcommands = { new EvictionShowCommand(context), new EvictionSetCommand(context) },
        };

        var shard = new CliCommand(
            "shard", "Add and remove shards, and change the users, functions and settings of all.")
        {
            Epilog = """
                Examples:
                  kvstore shard add http://db3:8090
                  kvstore shard exec CONFIG SET notify-keyspace-events KEA
                  kvstore shard diff
                """,
            Subcommands =
            {
                ShardChangeCommand.CreateAdd(context),
                ShardChangeCommand.CreateRemove(context),
                ShardChangeCommand.CreateRebalance(context),
                new ShardCancelCommand(context),
                new ShardRecoverCommand(context),
                new ShardConvertCommand(context),
                ShardCommand.CreateExec(context),
                ShardCommand.CreateDiff(context),
            },
        };

        var help = new HelpOption("--help", "-h");
        help.Action = new EpilogHelpAction((HelpAction)help.Action!);

        return new CliCommand("kvstore", "Operate a KvStore cluster.")
        {
            Epilog = """
                Examples:
                  kvstore status
                  kvstore transfer-leader follower2
                  kvstore member list
                  kvstore backup list
                  kvstore snapshot save backup.snap
                  kvstore import redis://old-redis:6379 --to localhost:6380
                  kvstore export dump.rdb

                Environment:
                  NODES, JOIN          Node addresses to use when --node is not given.
                  CLUSTER_SECRET       For slowlog, bigkeys, member, transfer-leader, eviction,
                                       shard, backup create, snapshot save, export and recover.
                  CLUSTER_SECRET_FILE  A file that contains the secret.
                  REDIS_PASSWORD       Takes the secret's place if the cluster has none.
                  TLS_CA_CERT_FILE     Certificate authorities to trust (PEM).
                  BACKUP_URL           Where the backups are, as on the nodes.
                  AWS_*, AZURE_*       How to reach them, as on the nodes.

                Exit codes:
                  0    Success.
                  1    The command failed.
                  2    The arguments or environment variables are invalid.
                  3    The cluster is degraded (status), data is missing (import,
                       backup restore-keys), or backups are damaged (backup verify).
                  130  Interrupted by Ctrl+C.
                """,
            Options = { help, new VersionOption() },
            Subcommands =
            {
                new StatusCommand(context), new SlowLogCommand(context), new BigKeysCommand(context),
                new TransferLeaderCommand(context), member, eviction, backup, snapshot, shard,
                new RecoverCommand(context), new ImportCommand(context), new ExportCommand(context),
            },
        };
    }

    private static void ReportUsageError(ParseResult parseResult, CliContext context)
    {
        var isSubcommandMissing =
            parseResult.CommandResult.Command.Subcommands.Count > 0 && parseResult.UnmatchedTokens.Count == 0;
        if (isSubcommandMissing)
        {
            parseResult.InvocationConfiguration.Output = context.Error;
            new EpilogHelpAction(new HelpAction()).Invoke(parseResult);
            return;
        }

        // An unknown word causes follow-on errors, such as a missing command, that would only distract from it.
        var command = (CliCommand)parseResult.CommandResult.Command;
        var errors = parseResult.UnmatchedTokens is [var unknown, ..]
            ? new[] { $"Unrecognized command or argument '{unknown}'.{command.SuggestFor(unknown)}" }
            : parseResult.Errors.Select(error => error.Message);
        context.WriteErrors(errors);
        context.Error.WriteLine($"Run '{GetCommandPath(parseResult.CommandResult)} --help' for usage.");
    }

    private static string GetCommandPath(CommandResult result) => result.Parent is CommandResult parent
        ? $"{GetCommandPath(parent)} {result.Command.Name}"
        : result.Command.Name;
}
