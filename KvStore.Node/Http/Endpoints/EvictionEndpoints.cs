using KvStore.Client;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>The endpoints that read and change the limits and the eviction policies, like <c>CONFIG</c>.</summary>
internal static class EvictionEndpoints
{
    public static void MapEvictionEndpoints(this IEndpointRouteBuilder app)
    {
        app.MapGet("/config/eviction", Get)
            .WithSummary("Get the size, the limit and the eviction policy of each database")
            .RequireLeader()
            .Produces<EvictionInfo>();
        app.MapPost("/config/eviction", SetAsync)
            .WithSummary("Set the limit or the eviction policy of one database, or of all others")
            .RequireLeader()
            .WithJsonBody<EvictionChange>()
            .Produces<EvictionInfo>();
    }

    private static IResult Get(HttpContext context, Replica replica)
    {
        Caller.Authenticate(context).Authorize("config", "GET"u8.ToArray());
        return Describe(replica.Store.State);
    }

    private static async Task<IResult> SetAsync(
        HttpContext context, Replica replica, ClientPause pause, TimeProvider time)
    {
        var caller = Caller.Authenticate(context);
        caller.Authorize("config", "SET"u8.ToArray());
        var changes = ReadChanges(await JsonBody.ReadAsync<EvictionChange>(context));
        await PausedWrites.HoldAsync(context, pause);
        _ = caller.Refresh();
        caller.Authorize("config", "SET"u8.ToArray());
        var command = new PendingCommand(key: default, time.GetTimestamp())
        {
            Execute = txn => txn.SetEviction(changes),
            RequiresCommit = true,
        };
        return await replica.Writes.Queue.RunAsync(command) switch
        {
            WriteResult.Success or WriteResult.Unchanged => Describe(replica.Store.State),
            WriteResult.Unknown unknown => WriteProblems.Unknown(unknown, session: default),
            WriteResult.Rejected rejected => WriteProblems.Rejected(rejected),
            _ => ApiProblem.WriteRejected("This node is no longer the leader.").AsNotLeader(),
        };
    }

    private static IResult Describe(StateMachine state) =>
        JsonResponse.Create(new EvictionInfo(DatabaseSizes.List(state), state.EvictedKeyCount));

    private static List<(EvictionParameter, string)> ReadChanges(EvictionChange body)
    {
        var errors = new FieldErrors();
        if (body.Database is < 0 or >= DatabaseCatalog.DatabaseCount)
        {
            errors.Add("database", $"must be from 0 to {DatabaseCatalog.DatabaseCount - 1}.");
        }

        // A forgotten field must not put a job queue in another database at risk.
        if ((body.Shared == true) == body.Database.HasValue)
        {
            errors.Add(
                "database", "must be given, or else 'shared': true for all databases without a setting, but not both.");
        }

        if (body is { Maxmemory: null, MaxmemoryPolicy: null })
        {
            errors.Add("maxmemory", "is required unless 'maxmemory_policy' is given.");
        }

        var changes = new List<(EvictionParameter, string)>();
        Read("maxmemory", body.Maxmemory, isPolicy: false);
        Read("maxmemory_policy", body.MaxmemoryPolicy, isPolicy: true);
        errors.ThrowIfAny();
        return changes;

        void Read(string field, string? text, bool isPolicy)
        {
            var parameter = new EvictionParameter(body.Database, isPolicy);
            if (text is null)
            {
                return;
            }

            text = Settings.Find(isPolicy ? "MAXMEMORY_POLICY" : "MAXMEMORY")!.Normalize(text)!;
            if (!parameter.IsValid(text))
            {
                errors.Add(field, $"must be {parameter.Expected}.");
            }

            changes.Add((parameter, text));
        }
    }
}
