using KvStore.Client;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>The endpoints that read and change the limits and the eviction policies, like <c>CONFIG</c>.</summary>
internal static class EvictionEndpoints
{
    private const string DatabaseField = "database";
    private const string SharedField = "shared";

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
        var changes = await JsonBodyReader.ReadAsync(context, ReadChanges);
        await PausedWrites.HoldAsync(context, pause);
        _ = caller.Refresh();
        caller.Authorize("config", "SET"u8.ToArray());
        var command = new PendingCommand(key: [], time.GetTimestamp())
        {
            Execute = txn => txn.SetEviction(changes),
            RequiresCommit = true,
        };
        await replica.Executor.SubmitAsync(command);
        return await command.Completion switch
        {
            WriteResult.Success or WriteResult.Unchanged => Describe(replica.Store.State),
            WriteResult.Unknown unknown => WriteProblems.Unknown(unknown, session: default),
            WriteResult.Rejected rejected => WriteProblems.Rejected(rejected),
            _ => ApiProblem.WriteRejected("This node is no longer the leader.").AsNotLeader(),
        };
    }

    private static IResult Describe(StateMachine state) =>
        JsonResponse.Create(new EvictionInfo(DatabaseSizes.List(state), state.EvictedKeyCount));

    private static List<(EvictionParameter, string)> ReadChanges(JsonBodyReader body)
    {
        long? database = body.Has(DatabaseField) ? body.ReadInteger(DatabaseField) : null;
        if (database is < 0 or >= DatabaseCatalog.DatabaseCount)
        {
            body.AddFieldError(DatabaseField, $"must be from 0 to {DatabaseCatalog.DatabaseCount - 1}.");
            return [];
        }

        // A misspelt field must not put a job queue in another database at risk.
        var isShared = body.Has(SharedField) && body.ReadBoolean(SharedField) == true;
        if (isShared == database.HasValue)
        {
            body.AddFieldError(
                DatabaseField,
                $"must be given, or else '{SharedField}': true for all databases without a setting, but not both.");
        }

        var changes = new List<(EvictionParameter, string)>();
        Read("maxmemory", isPolicy: false);
        Read("maxmemory_policy", isPolicy: true);
        if (!body.Has("maxmemory") && !body.Has("maxmemory_policy"))
        {
            body.AddFieldError("maxmemory", "is required unless 'maxmemory_policy' is given.");
        }

        return changes;

        void Read(string field, bool isPolicy)
        {
            var parameter = new EvictionParameter((int?)database, isPolicy);
            if (!body.Has(field) || body.ReadString(field) is not { } text)
            {
                return;
            }

            if (!parameter.IsValid(text))
            {
                body.AddFieldError(field, $"must be {parameter.Expected}.");
            }

            changes.Add((parameter, text));
        }
    }
}
