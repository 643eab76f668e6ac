# frozen_string_literal: true

# Uses the Ruby SDK of docs/sdks.md.
#   ruby -Isdk/lib script.rb URL TOPIC TOKEN
require 'openapi_client'

Sdk = OpenapiClient

def expect(what, got, want)
  raise "#{what} is #{got.inspect}, not #{want.inspect}" unless got == want
end

# Returns the problem with which the block's call is refused.
def refusal
  yield
  raise 'a problem was expected'
rescue Sdk::ApiError => e
  Sdk::Problem.build_from_hash(JSON.parse(e.response_body))
end

url, topic, token = ARGV
config = Sdk::Configuration.default
config.scheme, config.host = url.split('://')
config.ignore_operation_servers = true
Sdk::ApiClient.default.default_headers['Prefer'] = 'random-id'
topics = Sdk::TopicsApi.new
records = Sdk::RecordsApi.new
snapshots = Sdk::SnapshotsApi.new
webhooks = Sdk::WebhooksApi.new

expect 'the code without a token', refusal { topics.put_topic(topic) }.code, 'unauthenticated'
config.access_token = token
topics.put_topic(topic)

producer = Sdk::ProducersApi.new.allocate_producer
exact = '[1,null,9007199254740993]' # as a value, it would lose its null
batch = Sdk::AppendRequest.new(
  pid: producer.pid, epoch: producer.epoch, base_seq: 0,
  records: [Sdk::AppendRecord.new(value: 17), Sdk::AppendRecord.new(value_text: exact, content_type: 'application/json')]
)
expect 'duplicate', records.append_batch(topic, 0, batch).duplicate, false
expect 'duplicate', records.append_batch(topic, 0, batch).duplicate, true
item = Sdk::AppendsItem.new(topic: topic, partition: 0, pid: batch.pid, epoch: batch.epoch, base_seq: 0, records: batch.records)
expect 'duplicates', records.append_batches(Sdk::AppendsRequest.new(appends: [item])).appends.map(&:duplicate), [true]
batch.base_seq = 5
gap = refusal { records.append_batch(topic, 0, batch) }
expect 'the gap', [gap.code, gap.expected_seq], ['out-of-order-sequence', 2]

expect 'the values', records.read_topic(topic).records.map(&:value), [17, JSON.parse(exact)]
expect 'the bytes', records.read_topic(topic, values: 'base64').records.last.value_base64.unpack1('m'), exact

snapshot = snapshots.take_snapshots(snapshot_request: Sdk::SnapshotRequest.new(topic: topic)).items.first
expect 'match', snapshots.verify_snapshot(topic, 0, snapshot.offset).match, true

webhooks.put_source(topic, Sdk::SourceRequest.new(preset: 'github', secrets: ['secret'], key_from: 'body:/id'))
source = webhooks.update_source(topic, Sdk::UpdateSourceRequest.new(clear: ['keyFrom']))
expect 'the source', [source.key_from, source.secret_count], [nil, 1]

topics.delete_topic(topic)
puts 'ruby: all steps done'
