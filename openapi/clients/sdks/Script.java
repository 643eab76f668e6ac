import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.Map;
import oncelog.*;

/** The script that every generated client runs, here with what openapi-generator makes. */
public final class Script {
    private static final ObjectMapper MAPPER = ApiClient.createDefaultObjectMapper();
    private static final String VALUE = "{\"a\":null,\"order\":17,\"id\":9007199254740993}";

    private final String topic;
    private final TopicsApi topics;
    private final ProducersApi producers;
    private final RecordsApi records;
    private final SnapshotsApi snapshots;
    private final WebhooksApi webhooks;

    private Script(ApiClient client, String topic) {
        this.topic = topic;
        topics = new TopicsApi(client);
        producers = new ProducersApi(client);
        records = new RecordsApi(client);
        snapshots = new SnapshotsApi(client);
        webhooks = new WebhooksApi(client);
    }

    public static void main(String[] args) throws Exception {
        ApiClient client = new ApiClient();
        client.updateBaseUri(args[0]);
        Problem stranger = problem(() -> new TopicsApi(client).createTopic(new CreateTopicRequest().name(args[1])));
        equal("code", stranger.getCode(), ProblemCode.UNAUTHENTICATED);
        client.setRequestInterceptor(request -> request.header("Authorization", "Bearer " + args[2]));
        new Script(client, args[1]).run();
        System.out.println("java: all steps done");
    }

    private static void equal(String what, Object got, Object want) {
        if (!want.equals(got)) {
            throw new AssertionError(what + " is " + got + ", not " + want);
        }
    }

    private interface Call {
        void run() throws ApiException;
    }

    /** The problem with which a call is refused. */
    private static Problem problem(Call call) throws Exception {
        try {
            call.run();
        } catch (ApiException e) {
            return MAPPER.readValue(e.getResponseBody(), Problem.class);
        }
        throw new AssertionError("a problem was expected");
    }

    private AppendResponse append(AppendRequest batch) throws ApiException {
        return records.appendBatch(RecordsApi.APIAppendBatchRequest.newBuilder().topic(topic).partition(0).appendRequest(batch).build());
    }

    private void run() throws Exception {
        Topic created = topics.createTopic(new CreateTopicRequest().name(topic).partitions(1));
        equal("name", created.getName(), topic);

        ProducerID producer = producers.allocateProducer("random-id");

        AppendRequest batch = new AppendRequest()
                .pid(producer.getPid()).epoch(producer.getEpoch()).baseSeq(0L)
                .addRecordsItem(new AppendRecord().key("a").value(MAPPER.readValue(VALUE, Map.class))
                        .addHeadersItem(new Header().name("trace").value("1")))
                .addRecordsItem(new AppendRecord().valueText("two").timestamp(OffsetDateTime.now()));
        AppendResponse first = append(batch);
        equal("duplicate", first.getDuplicate(), false);
        equal("baseOffset", first.getBaseOffset(), 0L);
        equal("lastOffset", first.getLastOffset(), 1L);
        equal("nextSeq", first.getNextSeq(), 2L);

        equal("the answer to the duplicate", append(batch), first.duplicate(true));

        AppendsItem item = new AppendsItem().topic(topic).partition(0L)
                .pid(batch.getPid()).epoch(batch.getEpoch()).baseSeq(0L).records(batch.getRecords());
        equal("the answers of /appends", records.appendBatches(new AppendsRequest().addAppendsItem(item)).getAppends(), List.of(first));

        Problem gap = problem(() -> append(batch.baseSeq(5L)));
        equal("code", gap.getCode(), ProblemCode.OUT_OF_ORDER_SEQUENCE);
        equal("outcome", gap.getOutcome(), Outcome.NOT_APPLIED);
        equal("retryable", gap.getRetryable(), true);
        equal("expectedSeq", gap.getExpectedSeq(), 2L);

        RecordList read = records.readRecords(RecordsApi.APIReadRecordsRequest.newBuilder().topic(topic).partition(0).offset(0L).build());
        equal("highWatermark", read.getHighWatermark(), 2L);
        equal("value", new ObjectMapper().writeValueAsString(read.getRecords().get(0).getValue()), VALUE);
        equal("headers", read.getRecords().get(0).getHeaders(), List.of(new Header().name("trace").value("1")));
        equal("valueText", read.getRecords().get(1).getValueText(), "two");

        List<PartitionProducer> page = producers.listPartitionProducers(topic, 0, null, null).getItems();
        equal("pid", page.get(0).getPid(), producer.getPid());
        equal("lastSeq", page.get(0).getLastSeq(), 1L);
        ProducerCounters counters = page.get(0).getCounters();
        equal("counters", List.of(counters.getAccepted(), counters.getDuplicate(), counters.getOutOfOrder()), List.of(1L, 2L, 1L));

        Snapshot snapshot = snapshots.takeSnapshots(new SnapshotRequest().topic(topic).partition(0)).getItems().get(0);
        equal("reason", snapshot.getReason(), SnapshotReason.REQUEST);
        SnapshotVerification verified = snapshots.verifySnapshot(topic, 0, snapshot.getOffset());
        equal("match", verified.getMatch(), true);
        equal("differences", verified.getDifferences(), List.of());

        webhooks.putSource(topic, new SourceRequest().preset(SourceRequest.PresetEnum.GITHUB).addSecretsItem("secret").addKeepHeadersItem("x-shop"));
        Source source = webhooks.updateSource(topic, new UpdateSourceRequest().keyFrom("body:/id"));
        equal("keepHeaders", source.getKeepHeaders(), List.of("x-shop"));

        topics.deleteTopic(topic, null);
        equal("code", problem(() -> topics.describeTopic(topic, null)).getCode(), ProblemCode.UNKNOWN_TOPIC);
    }
}
