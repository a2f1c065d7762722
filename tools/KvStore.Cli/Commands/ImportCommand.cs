using System.CommandLine;
using System.CommandLine.Parsing;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Rdb;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore import</c>: copies the data of a running server or an RDB file, and verifies the copy.</summary>
internal sealed class ImportCommand : LeafCommand
{
    private const string AofFolder = "appendonlydir";

    private static readonly string[] FileExtensions = ["rdb", "gz", "zst", "acl", "aof"];

    private readonly Argument<string> _source = new("source")
    {
        Description = "An RDB file (also .gz or .zst), an .acl file, - for standard input, or a server as "
            + "[redis[s]://][user:password@]host[:port][/database].",
        CustomParser = ParseSource,
    };

    private readonly Option<string> _target = new("--to")
    {
        Description = "The Redis address of any node of the target cluster, in the same form.",
        HelpName = "address",
        Required = true,
    };

    private readonly Option<int?> _database = new("--database", "--db")
    {
        Description = "Copy only this database of the source, like /database in its address.",
        HelpName = "number",
    };

    private readonly Option<bool> _once = new("--once")
    {
        Description = "Verify and exit after the initial copy instead of streaming changes until Ctrl+C.",
    };

    private readonly Option<bool> _users = new("--users")
    {
        Description = "Copy the ACL users instead of the keys, from a server or an ACL file.",
    };

    public ImportCommand(CliContext context)
        : base("import", "Copy all data from Redis, Valkey or an RDB file, and verify it.", context)
    {
        Epilog = """
            The command copies all keys, then streams the source's writes. Stop your
            writers and press Ctrl+C: it compares every key and exits. Press Ctrl+C twice
            to abort. Keys with the same name in the target are replaced, and it is safe
            to run the command again.

            ACL users are only listed. To copy them, run it again with --users.

            Every database keeps its number. If either side names a database, only one is
            copied: from the source's (default 0) to the target's (default the same).

            Either side may be a Redis Cluster or a KvStore with shards. Name any of its
            nodes, and do not move slots during the import. For the way back to Redis,
            see 'kvstore export'.

            Examples:
              kvstore import redis://:PASSWORD@old-redis:6379 --to localhost:6380
              kvstore import dump.rdb --to localhost:6380
              kvstore import dump.rdb --database 20 --to localhost:6380/5
              xz -dc dump.rdb.xz | kvstore import - --to localhost:6380
              kvstore import redis://:PASSWORD@old-redis:6379 --users --to localhost:6380
            """;
        ExitCodes[ExitCode.Success] = "The target has all of the source's data.";
        ExitCodes[ExitCode.Failure] = "The import failed before it was verified.";
        ExitCodes[ExitCode.ProblemsFound] = "Some data could not be imported. The output lists it.";
        _target.Validators.Add(RedisEndpoint.ValidateTarget);
        _database.Validators.Add(ValidateDatabase);
        AddPositional(_source, readsStandardInput: true);
        AddOptions(_target, _database, _once, _users);
    }

    // The errors do not repeat an address, because it may contain a password.
    private static string ParseSource(ArgumentResult result)
    {
        var text = result.Tokens[0].Value;
        var source = ValueParser.ParsePath(text) ?? text;
        if (InputFile.Exists(source))
        {
            return source;
        }

        var isAddress = RedisEndpoint.ParseAddress(source) is not null;

        // A name such as dump.rdb is also a valid host name, but a missing file is far more likely.
        if (source.Split('.') is [_, .., var extension] && FileExtensions.Contains(extension.ToLowerInvariant()))
        {
            result.AddError($"The file {source} does not exist.");
        }
        else if (Directory.Exists(source) && (!isAddress || Path.GetFileName(source) == AofFolder))
        {
            result.AddError(
                $"{source} is a directory. Name an RDB file. If it has an AOF, load that into Redis, and import that "
                + "server or the file of its SAVE.");
        }
        else if (!isAddress)
        {
            result.AddError(
                "The source must be an existing file or an address such as redis://host:6379[/0]. "
                + RedisEndpoint.AddressHint);
        }

        return source;
    }

    // Returns the database that the source's address names, if it is an address and names one.
    private static int? GetNamedDatabase(string source) =>
        !InputFile.Exists(source) && RedisEndpoint.ParseAddress(source) is { } address
            ? new RedisEndpoint(address, Certificates: null).Database
            : null;

    private void ValidateDatabase(OptionResult result)
    {
        if (result.Tokens is [{ Value: ['-', ..] }])
        {
            result.AddError("--database must not be negative.");
        }
        else if (result.GetResult(_source)?.Tokens is [var source] && GetNamedDatabase(source.Value) is not null)
        {
            result.AddError("Name the source's database either in its address or with --database, not both.");
        }
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var source = Parsed.GetRequiredValue(_source);
        var isAclFile = File.Exists(source) && source.EndsWith(".acl", StringComparison.OrdinalIgnoreCase);
        try
        {
            var isComplete = Parsed.GetValue(_users) || isAclFile
                ? await ImportUsersAsync(source, cancellationToken)
                : await ImportKeysAsync(source, cancellationToken);
            return isComplete ? ExitCode.Success : ExitCode.ProblemsFound;
        }
        catch (Exception e) when (e.Unwrap() is IOException or RdbException or UnauthorizedAccessException)
        {
            var cause = e.Unwrap();
            var reason = cause is EndOfStreamException ? "The source's data ended unexpectedly" : cause.Message;
            var isTruncatedFile = cause is EndOfStreamException && InputFile.Exists(source);
            var advice = cause switch
            {
                NotRdbException => "If it is an archive, or compressed other than with gzip or Zstandard, unpack it "
                    + "first. For an ACL file, add --users. For a snapshot of KvStore, use kvstore snapshot restore.",
                _ when cause is RdbException || isTruncatedFile =>
                    "The source must be intact, and from a Redis or Valkey version that this tool supports.",
                _ => "It is safe to run the import again.",
            };
            throw new CliException($"{reason.TrimEnd('.')}. {advice}", e);
        }
    }

    private async Task<bool> ImportUsersAsync(string source, CancellationToken interrupt)
    {
        var target = new ImportTarget(RedisEndpoint.Create(Parsed.GetRequiredValue(_target), Context));
        var report = await Task.Run(Import, interrupt).WaitAsync(interrupt);
        WriteResult(report, UserReport.WriteText);
        return report.Complete;

        UserReport Import()
        {
            var users = ReadUsers(source);
            target.CheckConnection();
            return UserImporter.Import(users, target, interrupt);
        }
    }

    private List<AclUser> ReadUsers(string source)
    {
        if (InputFile.Exists(source))
        {
            using var file = new StreamReader(InputFile.OpenRaw(source, Context));
            return AclUser.ReadFile(file);
        }

        using var client = new RespClient(RedisEndpoint.Create(source, Context));
        return AclUser.FromReply(client.ExecuteOrThrow("ACL", "LIST"));
    }

    private async Task<bool> ImportKeysAsync(string source, CancellationToken interrupt)
    {
        var endpoint = RedisEndpoint.Create(Parsed.GetRequiredValue(_target), Context);
        var isFile = InputFile.Exists(source);
        WarnOfAof(source);

        // While changes are streamed, Ctrl+C is the normal way to finish. In the other modes it aborts the import.
        var streamsChanges = !isFile && !Parsed.GetValue(_once);
        var abort = streamsChanges ? CancellationToken.None : interrupt;
        var stopStreaming = streamsChanges ? interrupt : new CancellationToken(canceled: true);
        using var notice = streamsChanges ? interrupt.Register(AnnounceVerification) : default;

        var database = Parsed.GetValue(_database) ?? GetNamedDatabase(source);
        var target = new ImportTarget(endpoint);
        var databases = new DatabaseMap(database, endpoint.Database, target, abort);
        var import = Task.Run(
            async () => isFile ? Run(master: null, importer => importer.ImportFile(source)) : await ImportServerAsync(),
            abort);

        // The importer uses blocking sockets and notices cancellation only between batches, so an abort does not wait.
        var report = await import.WaitAsync(abort);
        WriteResult(report, CopyReport.WriteText);
        return report.Complete;

        CopyReport Run(ClusterMaster? master, Func<Importer, CopyReport> run)
        {
            using var importer = new Importer(target, databases, Context, abort) { SourceMaster = master };
            return run(importer);
        }

        async Task<CopyReport> ImportServerAsync()
        {
            target.CheckConnection();
            var server = RedisEndpoint.Create(source, Context);
            if (ClusterMaster.FindAll(server) is not { } masters)
            {
                return Run(master: null, importer => importer.ImportServer(server, stopStreaming));
            }

            // The first failure ends the command, rather than waiting for the Ctrl+C that ends the other streams.
            var reports = new List<CopyReport>();
            await foreach (var finished in Task.WhenEach(masters.ConvertAll(StartImport)))
            {
                reports.Add(await finished);
            }

            return CopyReport.Combine(reports);
        }

        Task<CopyReport> StartImport(ClusterMaster master) => Task.Factory.StartNew(
            () => Run(master, importer => importer.ImportServer(master.Endpoint, stopStreaming)),
            abort,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
    }

    private void WarnOfAof(string source)
    {
        string[] names = File.Exists(source) ? [AofFolder, "appendonly.aof"] : [];
        Context.WriteWarnings(
            from name in names
            let path = Path.Combine(Path.GetDirectoryName(source)!, name)
            where Path.Exists(path)
            select $"{path} may have later writes than {source}. To import those, load it into Redis, and import "
                + "that server.");
    }

    private void AnnounceVerification() =>
        Context.Error.WriteLine("Finishing the import and verifying all keys. Press Ctrl+C again to abort.");
}
